"""Gitea under Compose on a node that boots, and its user outside of the cluster."""

from __future__ import annotations

import base64
import http.client
import json
import re
import shutil
import socket
import ssl
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from urllib.parse import urlencode

from osvc_ha.lab.http_programs import find_traefik

FILES = Path(__file__).with_name("gitea")
GITEA = Path(sys.prefix, "versions", "gitea-1.25.4", "bin", "gitea")
HOME, NAME = "/root/gitea", "git.example.test"
USER, PASSWORD, DB_PASSWORD = "alice", "her-own-Passw0rd", "old-Secret-of-the-database"
TLS = "tls:\n  certificates:\n    - {certFile: /certs/cert.pem, keyFile: /certs/key.pem}\n"
CERTIFICATE = (
    "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -keyout certs/key.pem -out certs/cert.pem "
    f"-subj /CN={NAME} -addext subjectAltName=DNS:{NAME}"
)


def why_not() -> str:
    """The reason that the site cannot run here; empty when it can."""
    return "" if GITEA.exists() and find_traefik() else "no gitea or no traefik; `make test-journey` installs them"


def set_up(lab, node):
    """Start the project, and return its user with a private repository and a session."""
    shutil.copytree(FILES, lab.file(node, "/root/images"))
    shutil.copy(GITEA, lab.file(node, "/root/images/gitea"))
    shutil.copy(find_traefik(), lab.file(node, "/root/images/traefik"))
    lab.shell(node, f"/root/images/make-images && mkdir -p {HOME}/certs && mv /root/images/compose.yaml {HOME} && rm -r /root/images")
    lab.file(node, f"{HOME}/.env").write_text(f"DB_PASSWORD={DB_PASSWORD}\n")
    lab.file(node, f"{HOME}/certs/tls.yml").write_text(TLS)
    lab.shell(node, f"cd {HOME} && {CERTIFICATE} && docker compose up --detach --wait")
    # From now on only Gitea's volume has the login.
    lab.shell(node, f"cd {HOME} && sed -i /GITEA__database__/d compose.yaml && docker compose up --detach --wait")
    lab.shell(node, f"docker exec gitea entrypoint admin user create --username {USER} --password {PASSWORD} --email a@{NAME}; sync")
    user = User(lab.machines, lab.file(node, f"{HOME}/certs/cert.pem").read_text())
    lab.wait("Gitea behind Traefik", lambda: user.ask(node, "GET", "/")[0] == 200)
    user.log_in(node)
    user.call(node, "/user/repos", name="notes", private=True, auto_init=True, default_branch="main")
    user.commit(node, "first")
    return user


class User:
    """Trusts only the project's own certificate. files: those that Gitea has confirmed."""

    def __init__(self, machines, certificate):
        self.machines, self.cookies, self.files = machines, {}, []
        self._tls = ssl.create_default_context(cadata=certificate)

    def ask(self, node, method, path, body=None, headers=(), seconds=10.0):
        """The status and the body; 0 and the reason without an answer."""
        return self._call_outside(self._ask, node, method, path, body, dict(headers), seconds)

    def _call_outside(self, function, *arguments):
        with ThreadPoolExecutor(1, initializer=self.machines.join_network) as outside:
            return outside.submit(function, *arguments).result()

    def _ask(self, node, method, path, body, headers, seconds):
        session = {"Cookie": "; ".join(map("=".join, self.cookies.items()))} if "Authorization" not in headers else {}
        try:
            with closing(http.client.HTTPConnection(NAME)) as talk:
                talk.sock = socket.create_connection((self.machines.addresses[node], 443), seconds)
                talk.sock = self._tls.wrap_socket(talk.sock, server_hostname=NAME)
                talk.request(method, path, body, {**session, **headers})
                answer = talk.getresponse()
                if path == "/user/login":
                    self.cookies.update(line.partition(";")[0].split("=", 1) for line in answer.headers.get_all("Set-Cookie", ()))
                return answer.status, answer.read().decode(errors="replace")
        except (OSError, http.client.HTTPException) as error:
            return 0, str(error)

    def read_greeting(self, node, port):
        """What a server says first at that port; nothing if it is closed."""

        def read():
            with suppress(OSError), socket.create_connection((self.machines.addresses[node], port), 3.0) as connection:
                return connection.recv(100)
            return b""

        return self._call_outside(read)

    def log_in(self, node):
        token = re.search(r'name="_csrf" value="([^"]+)"', self.ask(node, "GET", "/user/login")[1])[1]
        form = urlencode({"_csrf": token, "user_name": USER, "password": PASSWORD})
        assert self.ask(node, "POST", "/user/login", form, {"Content-Type": "application/x-www-form-urlencoded"})[0] == 303

    def call(self, node, path, **fields):
        headers = {"Content-Type": "application/json", "Authorization": f"Basic {encode(f'{USER}:{PASSWORD}')}"}
        answer = self.ask(node, "POST", f"/api/v1{path}", json.dumps(fields), headers, 60.0)
        assert answer[0] == 201, answer

    def commit(self, node, name):
        """Add a file, and an issue with the same name."""
        self.call(node, f"/repos/{USER}/notes/contents/{name}", content=encode(name))
        self.call(node, f"/repos/{USER}/notes/issues", title=f"about-{name}")
        self.files.append(name)

    def is_served(self, node, seconds=10.0):
        """That needs the session from Redis, the rights from PostgreSQL, and the repository from the folder."""
        return self.ask(node, "GET", f"/{USER}/notes/raw/branch/main/{self.files[-1]}", seconds=seconds) == (200, self.files[-1])

    def assert_reads_all(self, *nodes):
        for node in nodes:
            files = [self.ask(node, "GET", f"/{USER}/notes/raw/branch/main/{name}") for name in self.files]
            assert files == [(200, name) for name in self.files], (node, files)
            assert set(re.findall(r"about-([\w-]+)", self.ask(node, "GET", f"/{USER}/notes/issues")[1])) == set(self.files), node

    @contextmanager
    def watching(self, node):
        """Yields a list, which gets (from, until) of each time in which the node did not serve, by time.time."""
        gaps, over = [], threading.Event()

        def watch():
            last, missed = time.time(), False
            while not over.wait(0.25) or missed:
                served = self.is_served(node, 2.0)
                if served and missed:
                    gaps.append((last, time.time()))
                last, missed = time.time() if served else last, not served and not over.is_set()

        thread = threading.Thread(target=watch)
        thread.start()
        try:
            yield gaps
        finally:
            over.set()
            thread.join()


def encode(text):
    return base64.b64encode(text.encode()).decode()
