"""The suite's own plugins and rules: levels by folder, the logs of a failed test, a run that goes on, and no limits in seconds."""

import ast
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from hypothesis import settings

TESTS = Path(__file__).parents[1]
PLUGINS = [f"tests.support.runner.{name}" for name in ("levels", "node_logs", "slowest", "resume")]
PASSES = "def test_it():\n    pass\n"
ELAPSED = re.compile(r"(monotonic|perf_counter|process_time)\(\) -|outage|\btook\b|\bseconds\b")


@pytest.fixture
def suite(tmp_path):
    """A small project with our plugins. ``suite(files, *options)`` writes the files below tests/, and runs pytest."""
    for folder in ("runner", "nodes"):
        shutil.copytree(TESTS / "support" / folder, tmp_path / "tests/support" / folder)
    (tmp_path / "tests/support/__init__.py").touch()
    (tmp_path / "pytest.ini").write_text("[pytest]\ntestpaths = tests\naddopts = --import-mode=importlib\n")
    conftest = f"from tests.support.runner import levels\n\npytest_plugins = {PLUGINS}\nlevels.SERVERS = ()\n"
    (tmp_path / "tests/conftest.py").write_text(conftest)

    def run(files, *options, **variables):
        for name, text in files.items():
            (tmp_path / "tests" / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / "tests" / name).write_text(text)
        env = {"PATH": os.environ["PATH"], "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTHONDONTWRITEBYTECODE": "1", **variables}
        done = subprocess.run([sys.executable, "-m", "pytest", "-v", *options], cwd=tmp_path, env=env, capture_output=True, text=True)
        done.passed = re.findall(r"^tests/(\S+) PASSED", done.stdout, re.M)
        return done

    return run


def test_a_level_follows_from_the_folder(suite):
    """--check takes the unit tests and the smoke tests, --system adds a system's live tests, and a level that cannot run is named."""
    names = ("test_a.py", "live/smoke/test_b.py", "live/redis/test_c.py", "live/mongo/test_d.py", "agents/test_redis.py")
    unit, smoke, redis, mongo, _ = (f"{name}::test_it" for name in names)
    everything = suite(dict.fromkeys(names, PASSES))
    assert everything.passed == [mongo, redis, smoke, unit]
    assert "1 skipped: agent level: OSVC2_AGENT and OSVC3_OM not set" in everything.stdout.splitlines()[-2]
    assert suite({}, "--check").passed == [smoke, unit]
    assert suite({}, "--check", "--system", "redis").passed == [redis, smoke, unit]
    assert "invalid choice: 'rediss'" in suite({}, "--check", "--system", "rediss").stderr


def test_long_tests_are_named_when_they_are_left_out(suite):
    """They run without the option, and with the other tests of their system."""
    usual, long = "live/redis/test_a.py", "live/redis/long/test_b.py"
    short = suite(dict.fromkeys((usual, long), PASSES), "--skip-long")
    assert short.passed == [f"{usual}::test_it"]
    assert short.stdout.splitlines()[-2] == "1 skipped: long tests: `make test ALL=1` runs them too"
    assert suite({}).passed == suite({}, "--check", "--system", "redis").passed == [f"{long}::test_it", f"{usual}::test_it"]


def test_a_single_test_can_be_long(suite):
    """Its neighbours in the file still run."""
    both = f"{PASSES}\nimport pytest\n@pytest.mark.long\ndef test_slowly(): pass\n"
    assert suite({"live/redis/test_a.py": both}, "--skip-long").passed == ["live/redis/test_a.py::test_it"]


def test_a_unit_test_that_starts_a_server_fails(suite):
    """The message names the folder where the test belongs."""
    if not shutil.which("redis-server"):
        pytest.skip("redis-server is not installed")
    text = "import subprocess\n\ndef test_it():\n    subprocess.run(['redis-server', '--help'])\n"
    done = suite({"test_a.py": text, "live/test_b.py": text})
    assert done.passed == ["live/test_b.py::test_it"]
    assert "tests/test_a.py::test_it starts redis-server, so it belongs in tests/live" in done.stdout


FAILING = """
import pytest
from osvc_ha.lab.processes import Run

def say(run, word):
    assert run.start("n1", ["sh", "-c", f"echo {word} | tr a-z A-Z"]).wait(60)

@pytest.fixture
def nodes():
    with Run() as run:
        yield run

@pytest.fixture
def broken():
    with Run() as run:
        say(run, "in setup")
        yield 1 / 0

def test_fixture(nodes):
    say(nodes, "in a fixture")
    assert False

def test_setup(broken):
    pass

def test_own():
    with Run() as run:
        say(run, "in the test")
        assert False

def test_passes(nodes):
    say(nodes, "all is well")
"""


def test_a_failed_test_prints_the_logs_of_its_nodes(suite):
    """Whether a fixture or the test started them, and also when the fixture itself fails."""
    done = suite({"live/test_a.py": FAILING})
    assert sorted(re.findall(r"- log n1\.log -+\n(.*)", done.stdout)) == ["IN A FIXTURE", "IN SETUP", "IN THE TEST"]


def test_a_run_goes_on_where_it_was_interrupted(suite, tmp_path):
    """A file that has passed is left out, until it or the product changes. A file with a failure runs whole."""
    fragile = f"import os\n\n{PASSES}\ndef test_more():\n    assert not os.environ.get('FAIL')\n"
    cut = "import os\n\ndef test_it():\n    if os.environ.get('FAIL'):\n        os._exit(9)\n"
    (tmp_path / ".gitignore").write_text("build\n.pytest_cache\n")
    (tmp_path / "page.md").write_text("Type:\n```sh\ntrue\n```\n")
    commit = "git init -q && git add -A && git -c user.name=t -c user.email=t@example.com commit -qm one"
    subprocess.run(commit, shell=True, cwd=tmp_path, check=True)
    resume = ("--resume=build/passed",)
    assert suite({"test_a.py": PASSES, "test_b.py": fragile, "test_c.py": cut}, *resume, FAIL="1").returncode == 9
    assert suite({}, *resume).passed == ["test_b.py::test_it", "test_b.py::test_more", "test_c.py::test_it"]
    done = suite({}, *resume)
    assert (done.returncode, done.passed) == (0, []) and "4 passed and 0 skipped in an earlier run" in done.stdout
    subprocess.run(commit, shell=True, cwd=tmp_path, check=True)
    assert suite({"test_a.py": f"{PASSES}\n", "../page.md": "Run:\n```sh\ntrue\n```\n"}, *resume).passed == ["test_a.py::test_it"]
    assert len(suite({"../page.md": "Run:\n```sh\nfalse\n```\n"}, *resume).passed) == 4
    assert len(suite({"../product.py": "VALUE = 1\n"}, *resume).passed) == 4


BUSY_FIXTURE = """
import time
import pytest

@pytest.fixture
def built():
    until = time.process_time() + 0.5
    while time.process_time() < until:
        pass

def test_it(built):
    pass
"""


def test_a_run_tells_where_its_time_went(suite, tmp_path):
    """A run over its budget says so and still passes, because another machine may be slower."""
    done = suite({"test_a.py": PASSES, "test_b.py": BUSY_FIXTURE}, "--times=build/times.txt", "--budget=0.001")
    assert done.returncode == 0 and "minutes, over the budget of 0.001" in done.stdout.splitlines()[-2]
    heading, *rows = map(str.split, (tmp_path / "build/times.txt").read_text().splitlines())
    files = {row[-1]: dict(zip(heading, map(float, row[:-1]))) for row in rows}
    assert sorted(files) == ["tests/test_a.py", "tests/test_b.py"]
    assert files["tests/test_b.py"]["set-up"] >= 0.5 and files["tests/test_b.py"]["CPU"] >= 0.2


def test_a_resumed_run_counts_the_minutes_of_the_earlier_run(suite, tmp_path):
    """Else every run would be within its budget after an interruption."""
    subprocess.run(["git", "init", "-q"], cwd=tmp_path, check=True)
    (tmp_path / ".gitignore").write_text("build\n.pytest_cache\n")
    an_hour = "import pytest\n\n@pytest.hookimpl(tryfirst=True)\ndef pytest_runtest_logreport(report):\n    report.duration = 1200\n"
    options = ("--resume=build/passed", "--budget=30")
    assert suite({"slow/test_a.py": PASSES, "slow/conftest.py": an_hour}, *options).passed
    done = suite({}, *options)
    assert not done.passed and re.search(r"^60\.\d minutes, over the budget of 30", done.stdout, re.M)


def limits_in(source):
    """The lines that assert a measured time to be below a constant."""

    def constant(node):
        return not any(isinstance(part, (ast.Call, ast.Attribute, ast.Subscript)) for part in ast.walk(node)) and not any(
            isinstance(part, ast.Name) and not part.id.isupper() for part in ast.walk(node)
        )

    for statement in ast.walk(ast.parse(source)):
        for node in ast.walk(statement.test) if isinstance(statement, ast.Assert) else ():
            if isinstance(node, ast.Compare):
                for left, operator, right in zip([node.left, *node.comparators], node.ops, node.comparators):
                    if isinstance(operator, (ast.Lt, ast.LtE)) and ELAPSED.search(ast.unparse(left)) and constant(right):
                        yield node.lineno


def test_no_test_asserts_a_limit_in_seconds():
    """Tests run beside other load. They assert the order of events and the lost writes; `make bench` measures."""
    assert list(limits_in("assert 1 < time.monotonic() - began < LIMIT + 1\nassert load.outage() <= 5\nassert took > 2")) == [1, 2]
    found = [f"{file.relative_to(TESTS)}:{line}" for file in TESTS.rglob("test_*.py") for line in limits_in(file.read_text())]
    assert found == []


def test_property_tests_are_seeded(request):
    """With new examples in each run, a rare finding would fail a change that has nothing to do with it."""
    assert settings(max_examples=1).derandomize or request.config.getoption("hypothesis_profile") == "explore"
