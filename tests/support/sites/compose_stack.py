"""A Compose project with data on a lab node. Its images are nearly empty, and mount their programs from the node."""

import json
import random
import sys
from pathlib import Path

COMPOSE = str(Path(sys.executable).with_name("docker-compose"))
HOME = "/root/shop"
PASSWORD = "old-Secret-of-the-shop"
# As the usual image does it: another owner, superuser and locale than the node's.
POSTGRES = """export LOCPATH=/locale; D=/var/lib/postgresql/data; as="setpriv --reuid 999 --regid 999 --clear-groups"
if [ ! -e $D/PG_VERSION ]; then
    chown 999 $D; echo "$POSTGRES_PASSWORD" >/tmp/password
    $as initdb -N -D $D -U $POSTGRES_USER --pwfile /tmp/password --locale xx_XX.utf8
    echo "CREATE DATABASE $POSTGRES_USER" | $as postgres --single -D $D postgres
    echo 'host all all all md5' >>$D/pg_hba.conf
fi
exec $as postgres -D $D -h '*'
"""
PAGES = {
    "order": """{ psql -qc "CREATE TABLE IF NOT EXISTS orders (name text); INSERT INTO orders VALUES ('$QUERY_STRING')" \
        "$DATABASE_URL" && redis-cli -h redis sadd orders $QUERY_STRING && touch /uploads/$QUERY_STRING; } >&2
        psql -Atc 'SELECT DISTINCT * FROM orders' "$DATABASE_URL"; redis-cli -h redis smembers orders; ls /uploads""",
    "note": """python3 -c "import sqlite3; d = sqlite3.connect('/data/notes.db', isolation_level=None)
d.executescript('PRAGMA journal_mode = WAL; CREATE TABLE IF NOT EXISTS notes (text UNIQUE)')
d.execute('REPLACE INTO notes VALUES (?)', ['$QUERY_STRING']); print(*(row[0] for row in d.execute('SELECT * FROM notes')))" """,
}
IMAGES = """set -e; cd /root/image; for name in bin lib lib64; do ln -sfn usr/$name $name; done
mkdir -p etc locale var/run; mkdir -pm 1777 tmp var/run/postgresql; cp -r /usr/lib/locale/C.utf8 locale/xx_XX.utf8; chmod +x www/cgi-bin/*
printf 'root:x:0:0::/:\\npostgres:x:999:999::/:\\n' >etc/passwd
make() { tar -c . | docker import -c "ENV PATH=$(ls -d /usr/lib/postgresql/*/bin):/bin" -c "CMD $2" - $1; }
make postgres:15 '["sh", "/postgres"]'
make redis:7 '["redis-server", "--dir", "/data", "--protected-mode", "no"]'
make shop:1 '["busybox", "httpd", "-f", "-h", "/www"]'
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
    environment: {POSTGRES_USER: shop, POSTGRES_PASSWORD: "${DB_PASSWORD}"}
    volumes: [/usr:/usr:ro, db:/var/lib/postgresql/data]
  redis:
    image: redis:7
    volumes: [/usr:/usr:ro, redis:/data]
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
    worker = {
        "entrypoint": ["sh", "-c"],
        "command": ["exec sleep 1d", *PIECES, *texts],
        "environment": {f"odd_{number}": text for number, text in enumerate((*texts, "", "a\r\n"))},
        "labels": {f"odd.{number}": text for number, text in enumerate(texts)},
        "configs": [{"source": name, "target": f"/odd/{name}", "mode": 0o440, "uid": "7", "gid": "8"} for name in files],
        "secrets": [{"source": "token", "target": "/odd/token"}],
    }
    document = {"services": {"worker": worker}, "configs": files, "secrets": {"token": {"environment": "TOKEN"}}}
    return json.dumps(document).replace("$", "$$")


def prepare(lab, node):
    """Write the project, and make its images."""
    files = {f"/root/image/www/cgi-bin/{name}": f"#!/bin/sh\necho\n{text}\n" for name, text in PAGES.items()}
    files.update({"/root/image/postgres": POSTGRES, f"{HOME}/compose.yml": STACK, f"{HOME}/compose.override.yml": override()})
    for path, text in {**files, f"{HOME}/.env": f'DB_PASSWORD={PASSWORD}\nTOKEN="two\\nlines=2"\n'}.items():
        lab.file(node, path).parent.mkdir(parents=True, exist_ok=True)
        lab.file(node, path).write_text(text)
    lab.shell(node, IMAGES)


def seen_by(lab, node, container):
    """The container's command, variables, labels and files. The login is meant to change, and agent 3 adds variables."""
    [found] = json.loads(lab.shell(node, f"docker inspect {container}"))
    variables = sorted(pair for pair in found["Config"]["Env"] if not pair.startswith(("PGUSER", "PGPASSWORD", "OPENSVC_")))
    labels = {name: text for name, text in found["Config"]["Labels"].items() if not name.startswith("com.")}
    return (
        found["Path"],
        found["Args"],
        variables,
        labels,
        lab.shell(node, f"docker exec {container} sh -c 'md5sum /odd/*; stat -c %a,%u,%g /odd/*'"),
    )
