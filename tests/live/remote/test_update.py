"""`update` with --host brings the project and its images. Compose and both engines are real."""

import hashlib
import json
import shlex
import shutil
from contextlib import ExitStack

import pytest

from osvc_ha.host import Host
from osvc_ha.machine.engine.programs import find_compose
from tests.support.nodes.namespaces import OUTSIDER
from tests.support.nodes.private_engine import running_engine, why_no_engine

pytestmark = pytest.mark.skipif(not find_compose(Host()), reason="needs Compose")
WITH_DOCKER = f"export DOCKER_HOST=tcp://{OUTSIDER}:2002; cd ci;"
COMPOSE = """
include:
  - parts/${PART:-db}.yaml
x-common: &common
  env_file:
    - web.${STAGE}.env
    - {path: absent.env, required: false}
services:
  web:
    <<: *common
    image: localhost:1/web:${TAG}
    profiles: [live]
    environment:
      PASSED:
      PRICE: $$UNUSED
      WHERE: ${HOME}
    secrets: [key, token]
    volumes:
      - ./site:/site:ro
      - ./site/uploads:/uploads
      - ./data:/data
      - ./data/inner:/inner:ro
      - ./acme.json:/acme.json
      - ./large.db:/large.db
      - /etc/hostname:/name:ro
secrets:
  key: {file: ./keys/key}
  token: {environment: TOKEN}
"""
SENT = {
    "compose.yaml": COMPOSE,
    ".env": "TAG=1\n",
    "web.prod.env": "URL=https://${DOMAIN}\n",
    "parts/db.yaml": "services:\n  db:\n    extends: {file: base.yaml, service: base}\n    env_file: db.env\n",
    "parts/base.yaml": "services:\n  base:\n    image: localhost:1/db\n    environment: [LISTED]\n",
    "parts/db.env": "A=1\n",
    "keys/key": "hush-key",
    "site/deep/run.sh": "echo",
    "acme.json": "{}",
}
KEPT = ("site/uploads/photo", "site/.git/HEAD", ".git/HEAD", "data/rows", "data/inner/rows", "keys/other", "src/main.go")
VARIABLES = {"STAGE": "prod", "TOKEN": "hush 'two'\nlines", "PASSED": "hush-3", "LISTED": "hush-4", "DOMAIN": "example.org"}


def test_the_project_arrives_without_its_data(laptop):
    """With modes, links and the variables that it uses. An override for development stays, because the import has none."""
    override = {"compose.override.yaml": "services: {web: {ports: ['80:80']}}"}
    laptop.write("my shop", {**SENT, **override, **dict.fromkeys(KEPT, "kept")})
    laptop.must("cd my*; chmod 600 keys/key; chmod 4775 site/deep/run.sh; chmod 750 site/deep; ln -s /usr/share site/link")
    laptop.must("cd my*; mkfifo site/pipe; truncate -s 1M large.db")
    laptop.write(".", {"variables": "".join(f"export {name}={shlex.quote(value)}\n" for name, value in VARIABLES.items())})
    done = laptop.type(". ./variables; cd my*; UNUSED=hush-5 DOCKER_HOST=unix:///run/none osvc-ha --host admin update shop --yes")
    assert done.code == 0, done.err
    seen = json.loads(done.out)
    assert seen["words"][:4] == ["update", "shop", "--yes", "--from"]
    assert seen["words"][4].endswith("/my shop")
    files = seen["files"]
    assert {name: text for name, (_, _, text) in files.items() if text is not None} == {**SENT, "site/link": "-> /usr/share"}
    assert [files[name][0] for name in ("keys/key", "site/deep/run.sh", "site/deep")] == ["600", "775", "750"]
    assert {owner for _, owner, _ in files.values()} == {0}
    assert seen["variables"].items() >= {**VARIABLES, "HOME": "/root"}.items()
    assert "UNUSED" not in seen["variables"]
    assert "hush" not in seen["argvs"] + done.err
    assert "! not sent, as data or outside of the project's directory: data, data/inner, large.db, site/uploads" in done.err
    assert laptop.list_parcels() == []


def test_only_the_project_itself_is_sent(laptop, machines):
    """Not from a directory without one, not for an application, and not another project's files."""
    laptop.write("blog", {"compose.yaml": "services: {blog: {image: 'localhost:1/blog'}}"})
    assert laptop.see("osvc-ha --host n1 update shop")["words"] == ["update", "shop"]
    assert laptop.see("cd blog; osvc-ha --host n1 update prod/svc/app --pull")["words"] == ["update", "prod/svc/app", "--pull"]
    for line, said in (
        ("update --within 60 shop --from blog --yes", "has none of the project's web; run this in the project's directory"),
        ("update shop --from /etc", "--from /etc: has no Compose file"),
    ):
        done = laptop.type(f"osvc-ha --host n1 {line}")
        assert (done.code, said in done.err) == (2, True), done.err
    assert machines.shell("n1", "cat /run/calls") == "update\nupdate\n"


@pytest.fixture(scope="module")
def engines(machines):
    """The node's and the laptop's, on the nodes' own network."""
    if why_no_engine():
        pytest.skip(why_no_engine())
    with ExitStack() as stack:
        programs = (f"dockerd --tls=false --host=tcp://{OUTSIDER}:{port}" for port in (2001, 2002))
        yield [stack.enter_context(running_engine(machines.outside([]), program)) for program in programs]


def test_images_travel_once_and_get_their_names_only_for_an_update_that_works(laptop, machines, engines):
    """The built one gets the name that the node's project gives it."""
    node, own = engines
    services = "services: {web: {build: .}, tool: {image: 'localhost:1/tool:1'}, db: {image: 'localhost:1/db:1'}}"
    laptop.write("ci", {"compose.yaml": services})
    done = laptop.type(f"{WITH_DOCKER} osvc-ha --host n1 update shop --yes")
    assert (done.code, "ci-web is neither on this machine nor on n1; run `docker compose build`" in done.err) == (2, True), done.err
    old = node.make_bare_image("shop-web", shutil.which("true"))
    new = own.make_bare_image("ci-web", shutil.which("busybox"))
    tool = own.make_bare_image("localhost:1/tool:1", shutil.which("false"))

    def read_id(name):
        return node.must("image", "inspect", "--format={{.Id}}", name)

    preview = laptop.type(f"{WITH_DOCKER} osvc-ha --host n1 update shop --yes --dry-run")
    assert "--yes also sends the new images localhost:1/tool:1, shop-web" in preview.err
    assert node.must("images", "--quiet", "--no-trunc") == old
    machines.shell("n1", "echo \"docker image inspect --format='{{.Id}}' shop-web; exit 4\" >/run/then")
    refused = laptop.type(f"{WITH_DOCKER} osvc-ha --host n1 update shop --yes")
    assert (refused.code, refused.out.split()[-1], read_id("shop-web")) == (4, new, old), refused.err
    assert "sending the image shop-web to n1" in refused.err
    machines.shell("n1", "rm /run/then")
    done = laptop.type(f"{WITH_DOCKER} osvc-ha --host n1 update shop --yes")
    assert (done.code, read_id("shop-web"), read_id("localhost:1/tool:1")) == (0, new, tool)
    assert "the image" not in done.err


def test_an_image_for_another_architecture_is_refused(laptop, machines, engines, tmp_path):
    """`docker load` would take it."""
    laptop.write("ci", {"compose.yaml": "services: {web: {build: ., image: foreign}}"})
    # An older engine ignores the --platform of `docker import`.
    (folder := tmp_path / "image").mkdir()
    (folder / "layer.tar").write_bytes(layer := bytes(1024))
    layers = {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]}
    (folder / "config.json").write_text(json.dumps({"architecture": "s390x", "os": "linux", "rootfs": layers}))
    (folder / "manifest.json").write_text(json.dumps([{"Config": "config.json", "RepoTags": ["foreign:latest"], "Layers": ["layer.tar"]}]))
    engines[1].must("load", f"--input={shutil.make_archive(str(folder), 'tar', folder)}")
    done = laptop.type(f"{WITH_DOCKER} osvc-ha --host n1 update shop --yes")
    assert (done.code, "foreign is for s390x, and n1 is" in done.err, "DOCKER_DEFAULT_PLATFORM" in done.err) == (4, True, True), done.err
    machines.shell("n1", "test ! -e /run/calls")
