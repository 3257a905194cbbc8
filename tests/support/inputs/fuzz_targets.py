"""What gets generated input. A target takes any text, and may only return, or raise HaError or a ValueError that it documents.

Functions named parse_* that take a text are found by themselves. What labels render is judged by the real program.
"""

import ast
import contextlib
import importlib
import inspect
import re
import shlex
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

import yaml

import osvc_ha
from osvc_ha.cluster import snapshot, v2, v3
from osvc_ha.cluster.reading import parse_json
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.host import Host
from osvc_ha.lab.http_lab import HttpLab
from osvc_ha.lab.processes import Run, reserve
from osvc_ha.machine.whole_files import decoded
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.registry import SYSTEMS, load_system
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.sentinel import protocol
from osvc_ha.plugins.terminal.options import read_settings
from osvc_ha.systems.haproxy.state import Actual
from osvc_ha.systems.mongo.state.mongod_conf import render_mongod
from tests.support.dns import dns_stage
from tests.support.dns.dns_cluster import DNS, Stage
from tests.support.dns.dns_servers import ZONE, dns_server

PACKAGE, TESTS = Path(osvc_ha.__file__).parent, Path(__file__).parents[2] / "unit"
HOST = Host()
SIGNS = (*"\n\r\t \"'`\\#{}[]()<>:;,.=/*$%&|-\0²٣é\u2028", "\r\n", "0", "1", "-1", "1e999", "nan", "null", "9" * 5000)
# By annotation: what the other parameters of a parser get.
FILLED = {"object": "a place", "str": "r0", "tuple[int, ...]": (0,)}


class Target(NamedTuple):
    """opened: a context with the function. samples: good inputs. source: the files whose string constants mean something to it."""

    opened: Callable
    samples: tuple
    source: tuple

    def words(self):
        nodes = (node for file in self.source for node in ast.walk(ast.parse(file.read_text())))
        texts = {node.value for node in nodes if isinstance(node, ast.Constant) and isinstance(node.value, str)}
        return sorted({text for text in texts if 0 < len(text) < 40} | set(SIGNS))


def attempt(function, text):
    with contextlib.suppress(HaError):
        result = function(text)
        if isinstance(result, Iterator):
            list(result)


def _plain(function, source, *samples):
    return Target(partial(contextlib.nullcontext, function), (*samples, ""), (PACKAGE / source,))


def _samples(pattern):
    return tuple(dict.fromkeys(file.read_text() for file in sorted(TESTS.glob(pattern)) if file.is_file()))


def _parsers():
    for file in sorted(PACKAGE.rglob("*.py")):
        parts = file.relative_to(PACKAGE.parent).with_suffix("").parts
        for name, kind in re.findall(r"^def (parse\w*)\((?!node)\w+: (?:Optional\[|Union\[)?(str|bytes)", file.read_text(), re.M):
            function = getattr(importlib.import_module(".".join(parts)), name)
            _, *others = (one for one in inspect.signature(function).parameters.values() if one.default is one.empty)
            call = partial(_call, function, kind, [FILLED[one.annotation] for one in others])
            yield ".".join((*parts[1:], name)), _plain(call, file, *_samples(f"systems/{parts[2]}/samples/**/*"))


def _call(function, kind, others, text):
    with contextlib.suppress(ValueError if "ValueError" in function.__doc__ else ()):
        return function(text.encode() if kind == "bytes" else text, *others)


def _pairs(text):
    return dict(line.replace("\\n", "\n").partition("=")[::2] for line in text.split("\n") if line)


def _keywords(name):
    system = load_system(name)
    needed = _pairs("path=prod/svc/a\ndirectory=/a\npassword_file=/b\ndomain=example.com\nmount=/c\nres=r0\nkind=local\ndevice=/d")
    known = {one.name: needed[one.name] for one in system.keywords if one.name in needed}

    def parse(text):
        config = system.parse({**known, **_pairs(text)})
        if name == "mongo":
            assert yaml.safe_load(render_mongod(config, "n1"))["storage"]["dbPath"] == config.data

    return _plain(parse, f"systems/{name}/config.py", *(f"{one.name}=" for one in system.keywords))


def _resp(text):
    assert protocol.parse(bytearray(protocol.encode([text])), 0)[0] == [text]
    with contextlib.suppress(ValueError, protocol.Incomplete):
        protocol.parse(bytearray(text.encode()), 0)


def _settings(text):
    with tempfile.NamedTemporaryFile("w") as file:
        print(text, file=file, flush=True)
        read_settings(Path(file.name), HOST, Path())


def _cluster(text, section):
    """Two nodes, and a service with these labels, one a line."""
    labels = _pairs(text)
    args = shlex.join(word for pair in labels.items() for word in ("-l", "=".join(pair)))
    config = {section: labels if section == "env" else {"type": "docker", "run_args": args}}
    nodes = {f"n{number}": Node(f"n{number}", True, labels={"osvc_ha_address": f"127.0.9.{number}"}) for number in (1, 2)}
    return Cluster("id", "lab", "n1", nodes, {"prod/svc/a": Object("prod/svc/a", ("n2",), {"n2": Instance("n2", "up")}, config=config)})


@contextlib.contextmanager
def _haproxy():
    system, judged = load_system("haproxy"), set()
    config = system.parse({"user": "", "group": ""})

    def judge(text):
        for step in system.plan(Actual(file_limit=10**6), system.desired(config, _cluster(text, "env"), Verb.START)):
            if step.do == "write" and step.payload not in judged:
                judged.add(step.payload)
                done = HOST.run(["haproxy", "-c", "-f", "/dev/stdin"], 60, step.payload)
                assert done.code == 0, done.err
                assert step.payload.count("\nglobal") == 1

    yield judge


@contextlib.contextmanager
def _traefik():
    """A start waits until Traefik has the file in force. It may refuse the service's own routers."""
    with Run() as run, reserve() as reserved:
        lab, system = HttpLab(run, reserved), load_system("traefik")
        lab.finish([lab.driver("n1", "traefikd", "start")])
        config = system.parse(yaml.safe_load((lab.directory("n1") / "settings.yaml").read_text())["traefik"])

        def judge(text):
            with _taken():
                actual = reconcile(system, config, _cluster(text, "container#1"), Verb.START, HOST).actual
            assert all("prod_a" in name for name in actual.refused), actual.refused

        yield judge


@contextlib.contextmanager
def _knot():
    with dns_server("knot", "theirs A 192.0.2.9\n") as server:
        system, own = load_system("dns"), {"path": DNS, "settle": "0", "runtime_dir": str(server.directory / "run")}
        config = system.parse({**dns_stage.keywords_of(server), **own, "allow_mass_change": "true"})
        around = Stage(server, server.directory).cluster("n1")

        def judge(text):
            with _taken():
                reconcile(system, config, replace(around, objects={**around.objects, **_cluster(text, "env").objects}), Verb.FOLLOW, HOST)
            assert server.ask(f"theirs.{ZONE}", "A") == ["192.0.2.9"]

        yield judge


@contextlib.contextmanager
def _taken():
    try:
        yield
    except HaError as error:
        raise AssertionError(f"one service's labels have stopped all: {error}") from error


def _labels(prefix, *samples):
    return tuple("".join(f"{prefix}{label}\n" for label in sample.split()) for sample in samples)


L4 = ("check=http:/up check_host=a.example.com", "check=redis group=a sentinel_port=2", "sni=*.example.com allow=10.0.0.0/8 maxconn=9")
ROUTERS = ("routers.a.rule=Host(`a.example.com`)||Path(`/b`) routers.a.priority=9", "services.a.loadbalancer.sticky.cookie.name=a")
PARSERS = {
    **dict(_parsers()),
    **{f"keywords.{name}": _keywords(name) for name in SYSTEMS},
    "resp": _plain(_resp, "plugins/sentinel/protocol.py", "*2\r\n$1\r\na\r\n:1\r\n"),
    "text": _plain(lambda text: decoded(text.encode("utf-16"), True), "machine/whole_files.py"),
    "settings": _plain(_settings, "plugins/terminal/options.py", "haproxy: &a {bind: '*'}\nredis:\n  <<: *a\n  port: !!int 1\n"),
    "snapshot": _plain(
        lambda text: snapshot.cluster_from_snapshot(parse_json(text, "")), "cluster/snapshot.py", *_samples("../../docs/*/cluster.json")
    ),
    "agent2": _plain(lambda text: v2.cluster_from_v2(parse_json(text, ""), {}, "n1"), "cluster/v2.py", *_samples("cluster/*/v2_flex.json")),
    "agent3": _plain(lambda text: v3.cluster_from_v3(parse_json(text, ""), {}, "n1"), "cluster/v3.py", *_samples("cluster/*/*/dead.json")),
}
OPTIONS = (PACKAGE / "cluster/label_options.py", PACKAGE / "cluster/checks.py")
RENDERERS = {
    "haproxy": Target(_haproxy, _labels("osvc.l4.", *(f"enable=true port=7000 target_port=1 {one}" for one in L4)), OPTIONS),
    "traefik": Target(_traefik, _labels("traefik.http.", *ROUTERS), (PACKAGE / "systems/traefik/plan/labels.py",)),
    "knot": Target(_knot, _labels("osvc.dns.", "name=shop ttl=60", "name=*.a,theirs target=instance"), OPTIONS),
}
TARGETS = {**PARSERS, **RENDERERS}
