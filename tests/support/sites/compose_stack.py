"""A Compose project with data on a lab node. The application's image is nearly empty, and mounts its programs from the node."""

import json
import random
import shlex
import shutil
import sys
from pathlib import Path

from osvc_ha.machine.parallel import of_each
from tests.support.nodes import containers
from tests.support.nodes.private_engine import Engine

COMPOSE = str(Path(sys.executable).with_name("docker-compose"))
HOME = "/root/shop"
PASSWORD = "old-Secret-of-the-shop"
PAGES = {
    "order": """{ psql -qc "CREATE TABLE IF NOT EXISTS orders (name text); INSERT INTO orders VALUES ('$QUERY_STRING')" \
        "$DATABASE_URL" && redis-cli -h redis sadd orders $QUERY_STRING && touch /uploads/$QUERY_STRING; } >&2
        psql -Atc 'SELECT DISTINCT * FROM orders' "$DATABASE_URL"; redis-cli -h redis smembers orders; ls /uploads""",
    "note": """python3 -c "import sqlite3; d = sqlite3.connect('/data/notes.db', isolation_level=None)
d.executescript('PRAGMA journal_mode = WAL; CREATE TABLE IF NOT EXISTS notes (text UNIQUE)')
d.execute('REPLACE INTO notes VALUES (?)', ['$QUERY_STRING']); print(*(row[0] for row in d.execute('SELECT * FROM notes')))" """,
}
IMAGE = """set -e; cd /root/image; for name in bin lib lib64; do ln -sfn usr/$name $name; done
mkdir -pm 1777 tmp; chmod +x www/cgi-bin/*
tar -c . | docker import -c "ENV PATH=$(ls -d /usr/lib/postgresql/*/bin):/bin" -c 'CMD ["busybox", "httpd", "-f", "-h", "/www"]' - shop:1
"""
STACK = """x-app: &app {image: "shop:1", init: true, restart: always}
services:
  web:
    <<: *app
    ports: ["8080:80"]
    environment: {DATABASE_URL: "postgres://shop:${DB_PASSWORD}@db/shop"}
    volumes: [/usr:/usr:ro, ./uploads:/uploads]
    depends_on: [db, redis]
    healthcheck: {test: [CMD, test, -e, /www], interval: 3s}
  worker:
    <<: *app
    environment: {PGHOST: db, PGUSER: shop, PGPASSWORD: "${DB_PASSWORD}", PGDATABASE: shop}
    volumes: [/usr:/usr:ro, ./uploads:/uploads]
    depends_on: {web: {condition: service_healthy}}
  notes:
    <<: *app
    ports: ["8081:80"]
    volumes: [/usr:/usr:ro, notes:/data]
  db:
    image: postgres:15
    command: [postgres]
    environment: {POSTGRES_USER: shop, POSTGRES_DB: shop, POSTGRES_PASSWORD: "${DB_PASSWORD}"}
    volumes: [db:/var/lib/postgresql/data]
  redis:
    image: redis:7
    command: [redis-server, --protected-mode, "no", --appendonly, "yes"]
    volumes: [redis:/data]
volumes: {notes: , db: , redis: }
"""
PIECES = [
    *"$#;{}'\"`\\\n\t =%@é[]",
    " #",
    " ;",
    "{name}",
    "{env.nodes}",
    "$(date)",
    "$((1+2))",
    "${HOME}",
    '"""',
    "%(type)s",
    "\n\n  ",
    "\n[a]\n",
    "-it",
]


def odd_texts(count, seed=1):
    chance = random.Random(seed)
    return ["".join(chance.choices(PIECES, k=chance.randint(1, 9))) for _ in range(count)]


def override():
    """Generated text in every place of the worker."""
    texts = [*odd_texts(24), "".join(PIECES)]
    files = {f"file{number}": {"content": text} for number, text in enumerate((*texts[-5:], "\ufeffa\r\nb \n"))}
    # Agent 3 takes a line break only in a value that is no secret.
    values = [*(text.replace("\n", "") for text in texts), "", "two\nlines"]
    worker = {
        "entrypoint": ["sh", "-c"],
        "command": ["exec sleep 1d", *PIECES, *texts],
        "environment": {f"odd_{number}": text for number, text in enumerate(values)},
        "labels": {f"odd.{number}": text for number, text in enumerate(texts)},
        "configs": [{"source": name, "target": f"/odd/{name}", "mode": 0o440, "uid": "7", "gid": "8"} for name in files],
        "secrets": [{"source": "token", "target": "/odd/token"}],
    }
    document = {"services": {"worker": worker}, "configs": files, "secrets": {"token": {"environment": "TOKEN"}}}
    return json.dumps(document).replace("$", "$$")


def write_files(lab, node, files):
    for path, text in files.items():
        lab.file(node, path).parent.mkdir(parents=True, exist_ok=True)
        lab.file(node, path).write_text(text)


def start_engines(lab):
    """Their files are in memory, where an overlay can be made of them. Otherwise each container would be a copy of its image."""

    def start(node):
        lab.shell(node, f"mount --mkdir -t tmpfs images /var/lib/docker; ln -s {Path(COMPOSE).with_name('patroni')} /usr/local/bin")
        containers.run_docker(lab.machines, node)

    lab.open_ssh()
    of_each(start, lab.names)


def make_images(lab, node, pages):
    """Make the images of the application with these pages, of PostgreSQL and of Redis. Return the node's engine."""
    write_files(lab, node, {f"/root/image/www/cgi-bin/{name}": f"#!/bin/sh\necho\n{text}\n" for name, text in pages.items()})
    lab.shell(node, IMAGE)
    return make_store_images(lab, node)


def make_store_images(lab, node):
    """Make postgres:15 and redis:7 of this machine's servers. Return the node's engine."""
    program = lab.file(node, "/root/docker")
    program.write_text(f'#!/bin/sh\nexec {shlex.join(lab.machines._on(node, {}))} docker "$@"\n')
    program.chmod(0o755)
    engine = Engine(program)
    engine.make_postgres("postgres:15")
    engine.make_bare_image("redis:7", *map(shutil.which, ("redis-server", "redis-cli", "sh", "rm")))
    return engine


def prepare(lab, node):
    """Write the project, and make its images."""
    variables = f'DB_PASSWORD={PASSWORD}\nTOKEN="two\\nlines=2"\n'
    write_files(lab, node, {f"{HOME}/compose.yml": STACK, f"{HOME}/compose.override.yml": override(), f"{HOME}/.env": variables})
    make_images(lab, node, PAGES)


def seen_by(lab, node, container):
    """The container's command, variables, labels and files. Agent 3 adds variables."""
    [found] = json.loads(lab.shell(node, f"docker inspect {container}"))
    variables = sorted(pair for pair in found["Config"]["Env"] if not pair.startswith("OPENSVC_"))
    labels = {name: text for name, text in found["Config"]["Labels"].items() if not name.startswith("com.")}
    return (
        found["Path"],
        found["Args"],
        variables,
        labels,
        lab.shell(node, f"docker exec {container} sh -c 'md5sum /odd/*; stat -c %a,%u,%g /odd/*'"),
    )
