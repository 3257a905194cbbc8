"""A project of two tiny web servers on nodes that boot, in several versions; its clients; and an inbox for the cluster's messages."""

from __future__ import annotations

import http.client
import json
import ssl
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import cycle

from tests.support.nodes.namespaces import OUTSIDER

HOME, NAME = "/root/site", "site.example.test"
FRONT, FILES = 8081, 8082
COMPOSE = f"""
x-server: &server
  restart: always
  init: true
  healthcheck: {{test: [CMD, wget, -qO, /dev/null, "http://127.0.0.1/"], interval: 1s, retries: 5}}
services:
  front:
    <<: *server
    image: front
    ports: ["{FRONT}:80"]
    environment: {{TOKEN: "${{TOKEN}}"}}
    labels: [traefik.enable=true, "traefik.http.routers.site.rule=Host(`{NAME}`)", traefik.http.routers.site.tls=true]
  files:
    <<: *server
    image: files
    ports: ["{FILES}:80"]
    volumes: [./data:/www/data]
"""
# A version needs a second for its start. `sick` runs and never serves, and `dead` ends at once.
SERVE = 'printf "\\033[31mversion %s\\033[0m\\033]0;title\\007\\n" $(cat /www/index.html); sleep 1; exec httpd -f -h /www'
STARTS = {"1": SERVE, "2": SERVE, "sick": "echo no database; exec sleep 1000", "dead": "echo no such option; exit 3"}
IMAGE = """cd $(mktemp -d); mkdir bin www; cp /usr/bin/busybox bin
for name in $(busybox --list); do ln -s busybox bin/$name 2>/dev/null; done
echo -n {version} >www/index.html; cp /root/start-{version} start
tar -c . | docker import -c 'CMD ["sh", "/start"]' -c 'EXPOSE 80' - site:{version}"""


def build_image(lab, node, version):
    lab.file(node, f"/root/start-{version}").write_text(STARTS[version])
    lab.shell(node, IMAGE.format(version=version))


def set_up(lab, node="n1"):
    """Write the project, with the first version of both images."""
    for version in STARTS:
        build_image(lab, node, version)
    lab.shell(node, f"mkdir -p {HOME}/data; echo TOKEN=first-Secret-0f-the-site >{HOME}/.env")
    lab.file(node, f"{HOME}/compose.yaml").write_text(COMPOSE)
    for name in ("front", "files"):
        choose_version(lab, name, "1", node)


def choose_version(lab, name, version, node="n1"):
    """What a build or a pull does to a tag."""
    lab.shell(node, f"docker tag site:{version} {name}")


def ask(lab, node, port, page="/"):
    """The page, or why there is none. Call it outside of the nodes. Port 443 is that of another project's Traefik."""
    address = lab.machines.addresses[node]
    try:
        with closing(_connect(address, port)) as talk:
            talk.request("GET", page, headers={"Host": NAME})
            answer = talk.getresponse()
            return answer.read().decode() if answer.status == 200 else f"! status {answer.status}"
    except (OSError, http.client.HTTPException) as error:
        return f"! {error!r}"


def _connect(address, port):
    if port != 443:
        return http.client.HTTPConnection(address, port, timeout=5)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return http.client.HTTPSConnection(address, port, timeout=5, context=context)


def read_page(lab, node, port, page="/"):
    with ThreadPoolExecutor(1, initializer=lab.machines.join_network) as outside:
        return outside.submit(ask, lab, node, port, page).result()


@contextmanager
def requesting(lab, nodes, ports, rate=100):
    """Yields a list, which gets (time, answer) of each request. They go round the nodes and the ports, and none waits for another."""
    answers, over = [], threading.Event()

    def send(node, port):
        began = time.time()
        answers.append((began, ask(lab, node, port)))

    def pace():
        due = time.monotonic()
        with ThreadPoolExecutor(64, initializer=lab.machines.join_network) as clients:
            for way in cycle([(node, port) for node in nodes for port in ports]):
                clients.submit(send, *way)
                if over.wait((due := due + 1 / rate) - time.monotonic()):
                    return

    thread = threading.Thread(target=pace)
    thread.start()
    try:
        yield answers
    finally:
        over.set()
        thread.join()
        answers.sort()


def list_failures(answers):
    return [pair for pair in answers if pair[1].startswith("!")]


def measure_gap(answers):
    """The seconds from the first failed request to the last one."""
    failures = list_failures(answers)
    return failures[-1][0] - failures[0][0] if failures else 0.0


@contextmanager
def receiving(lab):
    """Yields the URL for Apprise of a server outside of the nodes, and a list that gets (time, title and body) of each message."""
    messages = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            messages.append((time.time(), f"{message['title']}\n{message['message']}"))
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_):
            pass

    with ThreadPoolExecutor(1, initializer=lab.machines.join_network) as outside:
        server = outside.submit(ThreadingHTTPServer, (OUTSIDER, 0), Handler).result()
    threading.Thread(target=server.serve_forever, daemon=True).start()
    try:
        yield f"json://{OUTSIDER}:{server.server_port}", messages
    finally:
        server.shutdown()
        server.server_close()
