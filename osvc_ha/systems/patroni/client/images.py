"""Looks into this node's images, and finds the one that a member runs."""

from __future__ import annotations

import re
from contextlib import suppress

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.sources.images import find_image, translate_reference
from osvc_ha.cluster.images import ID, strip_algorithm
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, HaError
from osvc_ha.plugins.containers import REMEDY, SECONDS, confine_account, find_engine_trouble
from osvc_ha.systems.patroni.config import DATA, IMAGE, Config
from osvc_ha.systems.patroni.state.image import OLDEST, Choice, Image, find_mismatch, parse_image
from osvc_ha.systems.patroni.state.keys import Stored

NEEDED = ("pg_ctl", "pg_controldata", "pg_basebackup", "pg_rewind", "psql")
# It uses only what a shell has built in. Running glibc's library prints its version.
PROBE = f"""
for server in $(command -v postgres) /usr/lib/postgresql/*/bin/postgres /usr/pgsql-*/bin/postgres; do test -x "$server" && break; done
echo "programs=${{server%/*}}"; "$server" --version
for name in {" ".join(NEEDED)}; do test -x "${{server%/*}}/$name" || echo "lacks=$name"; done
for library in /lib/ld-musl-*; do test -e "$library" && echo musl; done
for library in /lib/*/libc.so.6 /lib64/libc.so.6 /usr/lib/libc.so.6; do "$library" && break; done
echo probed
"""
# An id never gets other contents.
_PROBED: dict[str, Image] = {}


def examine_image(config: Config, reference: str, host: Host) -> Image:
    """Describe an image of this node. ConfigError if it is missing, or cannot be a member."""
    here = find_image(config.engine, reference, host)
    if here is None:
        if trouble := find_engine_trouble(config.engine, host):
            raise ConfigError(trouble)
        meant = "" if reference == config.image else f", for the members image={config.image} means {reference}"
        remedy = REMEDY if ID.match(reference) else f"run `{config.engine} pull {reference}`"
        raise ConfigError(f"this node lacks the image of PostgreSQL{meant}; {remedy}")
    # The members compare the id that they have agreed on, whichever id the image has here.
    is_other_id = ID.match(reference) and strip_algorithm(reference) != strip_algorithm(here.id)
    found = reference if is_other_id else here.id
    if (own := read_own_image(config, host)).id == found:
        return own._replace(name=reference)
    if found not in _PROBED:
        _PROBED[found] = _probe(config, reference, found, host)
    return _PROBED[found]._replace(name=reference)


def _probe(config: Config, name: str, image: str, host: Host) -> Image:
    own = translate_reference(config.engine, image, host)
    done = open_engine(config.engine, host, SECONDS).run_isolated(own, confine_account(config), ["/bin/sh", "-c", PROBE])
    if "probed" not in done.out:
        if "exec format error" in done.err:
            raise ConfigError(f"image={name} is for another architecture than this node's; pull or build it for this one")
        if "/bin/sh" in done.err:
            raise ConfigError(f"image={name} has no /bin/sh, which pg_rewind and the archive of WAL need; use a variant with a shell")
        raise ConfigError(f"image={name} does not start: {done.words.splitlines()[0]}")
    programs = re.search(r"^programs=(/[\w./-]+)$", done.out, re.MULTILINE)
    version = re.search(r"\(PostgreSQL\) (\d+)", done.out)
    if not (programs and version):
        raise ConfigError(f"image={name} has no program `postgres`; name an image of PostgreSQL's server")
    if int(version[1]) < OLDEST:
        raise ConfigError(f"image={name} has PostgreSQL {version[1]}; upgrade to {OLDEST} or later")
    if lacking := [program for program in NEEDED if f"lacks={program}\n" in done.out]:
        raise ConfigError(f"image={name} lacks {', '.join(lacking)} in {programs[1]}; use an image with all of PostgreSQL's programs")
    glibc = re.search(r"^GNU C Library .* version (\d+\.\d+)", done.out, re.MULTILINE)
    libc = "musl" if "\nmusl\n" in done.out else f"glibc {glibc[1]}" if glibc else "an unknown libc"
    return Image(name, image, int(version[1]), libc, programs[1])


def read_own_image(config: Config, host: Host) -> Image:
    """Return the image that this member runs, or has run last; an empty one before its first start."""
    return parse_image(host.read(config.file(IMAGE), lossy=True) or "")


def find_data_image(config: Config, host: Host) -> Image:
    """Return the image whose programs read this node's data."""
    own = read_own_image(config, host)
    return own if own.id else examine_image(config, config.image, host)


def choose_image(config: Config, stored: Stored, runs: bool, host: Host) -> Choice:
    """Return the keyword's image. After a mistake in that keyword it is the last good image, if there is one."""
    own = read_own_image(config, host)
    last = stored.image if stored.image.id else own
    if runs and own == last and own.name == config.image:
        return Choice(own)
    version = (host.read(config.file(DATA) / "PG_VERSION", lossy=True) or "").strip()
    major = int(version) if re.fullmatch("[0-9]{1,3}", version) else 0
    served = last if major or stored.is_begun else Image()

    def examine(name: str) -> Image:
        found = examine_image(config, last.id if name == last.name else name, host)._replace(name=name)
        if mismatch := find_mismatch(found, served, major, config):
            raise ConfigError(mismatch)
        return found

    try:
        return Choice(examine(config.image))
    except HaError as error:
        with suppress(HaError):
            if served.id and served.name != config.image:
                return Choice(examine(served.name), str(error))
        return Choice(trouble=str(error))
