"""osvc-ha resource: one system as a resource, by agent 3's app.forking, by triggers, or by hand."""

from __future__ import annotations

from pathlib import Path

import click

from osvc_ha.cli import driver
from osvc_ha.cli.driver import WITHIN
from osvc_ha.planner.registry import SYSTEMS
from osvc_ha.planner.types import Keyword
from osvc_ha.plugins.terminal import options, shape

VERBS = {
    "start": "Run it on this node, and wait until it serves as it should.",
    "stop": "Hand over to another node where there is one, and end it here.",
    "status": "Print facts, and what is wrong. Ends with 0 up, 1 down, 2 warn, 3 n/a, 5 undef.",
    "info": "Print the facts alone.",
    "provision": "Make what has to be there before the first start.",
    "unprovision": "Stop it, and remove what provision and start have made.",
    "check": "Say whether a start would be refused; it ends with 4 then. Changes nothing.",
}


class Described(click.Command):
    """Its --help ends with the verbs, and with the keywords of the system that is named before it."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """--help is answered before click knows the arguments."""
        ctx.meta[__name__] = tuple(args)
        return super().parse_args(ctx, args)

    def format_epilog(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the tables of verbs and keywords."""
        with formatter.section("Verbs"):
            formatter.write_dl(list(VERBS.items()))
        for name in [word for word in ctx.meta.get(__name__, ()) if word in SYSTEMS][:1]:
            with formatter.section(f"Keywords of {name}"):
                formatter.write_dl([(keyword.name, _about(keyword)) for keyword in options.load_system(name).keywords])


def _about(keyword: Keyword) -> str:
    default = f"default: {keyword.default or 'empty'}"
    if keyword.required:
        default = "given by --service" if keyword.name == "path" else "required"
    return f"{keyword.text} [{keyword.takes}; {default}]"


@click.command(cls=Described)
@click.argument("system_name", metavar="SYSTEM", shell_complete=shape.complete_system)
@click.argument("word", metavar="VERB", type=click.Choice(tuple(WITHIN)))
@click.option(
    "--service",
    "--path",
    "path",
    default="",
    metavar="PATH",
    help="The service. Default: the one that the agent is running this for.",
)
@click.option(
    "--within",
    type=click.FloatRange(min=0, min_open=True),
    help="Seconds this may take. Default: " + ", ".join(f"{word} {seconds:g}" for word, seconds in WITHIN.items()) + ".",
)
@options.source
@options.sets
@shape.output_as_lines
def command(
    system_name: str,
    word: str,
    path: str,
    within: float | None,
    snapshot: Path | None,
    node: str,
    pairs: tuple[str, ...],
) -> None:
    """Do for SYSTEM what OpenSVC asks of a resource: VERB is start, stop, status, info, provision, unprovision or check.

    \b
    osvc-ha resource redis status --service prod/svc/redis
    OSVC_HA_PORT=6380 osvc-ha resource redis start --service prod/svc/redis
    osvc-ha resource redis --help      lists the keywords of redis

    Keywords are read from the environment, as OSVC_HA_<KEYWORD>, and from --set, which wins. Facts are printed on standard
    output, warnings on standard error. Exit codes are those of `osvc-ha apply`, but for status.
    """
    code = driver.run(system_name, word, path, within, snapshot, node, lambda: options.split_pairs((system_name,), pairs)[system_name])
    click.get_current_context().exit(code)
