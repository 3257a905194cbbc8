"""osvc_ha: what must follow an OpenSVC placement change, follows it."""

# A build adds the value in the last line of this file (setup.py). Without it, the value comes from __getattr__.
__version__: str
# `git archive` puts the commit's time and id here (.gitattributes).
ARCHIVED = "$Format:%ct %H$"
# Where `osvc-ha install` puts the program on every node: what agents, templates and drivers call.
PROGRAM = "/usr/share/osvc-ha/bin/osvc-ha"

# mypy would accept any name of a module that has __getattr__. Importing typing for this constant would slow down every hook.
TYPE_CHECKING = False
if not TYPE_CHECKING:

    def __getattr__(name: str) -> str:
        """Return the version of a source tree. It takes a call of git, so it is found only when it is read."""
        if name != "__version__":
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        from osvc_ha.version import of_source

        return of_source()
