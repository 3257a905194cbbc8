"""WordPress and RabbitMQ from Debian under Compose on a node that boots, and their user outside of the cluster."""

import http.client
import json
import os
import shutil
import struct
import subprocess
import zlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from urllib.parse import urlencode, urlsplit

from tests.support.nodes.debian_images import build_archive
from tests.support.sites.gitea_site import PASSWORD, USER, encode

HOME, NAME = "/root/blog", "blog.example.test:8080"
IMAGES = {"wordpress": "wordpress:6", "mariadb": "mariadb:10.11", "rabbitmq": "rabbitmq:3"}
BLOG_PORT, QUEUE_PORT = 8080, 15672
FORM = {"Content-Type": "application/x-www-form-urlencoded"}


def set_up(lab, node):
    """Start the project, and return its user with a post and a durable queue."""
    shutil.copytree(Path(__file__).with_name("wordpress"), lab.file(node, HOME))
    for name, image in IMAGES.items():
        with build_archive(name).open("rb") as archive:
            subprocess.run([*lab.machines._on(node, {}), "docker", "import", "-", image], stdin=archive, check=True)
    lab.shell(node, f"cd {HOME} && docker compose up --detach")
    user = User(lab.machines)
    lab.wait("WordPress", lambda: user.ask(node, BLOG_PORT, "GET", "/wp-admin/install.php")[0] == 200)
    user.install(node)
    lab.wait("RabbitMQ", lambda: user.ask_queue(node, "PUT", "queues/%2f/jobs", durable=True)[0] in (201, 204))
    user.publish(node, "first")
    lab.shell(node, "sync")
    return user


def draw_picture():
    """A PNG of random pixels."""
    pixels = b"".join(b"\0" + os.urandom(3 * 64) for _ in range(64))
    chunks = (b"IHDR" + struct.pack(">IIBBBBB", 64, 64, 8, 2, 0, 0, 0), b"IDAT" + zlib.compress(pixels), b"IEND")
    return b"\x89PNG\r\n\x1a\n" + b"".join(struct.pack(">I", len(one) - 4) + one + struct.pack(">I", zlib.crc32(one)) for one in chunks)


class User:
    """pictures: the title of each post that WordPress has confirmed -> its picture. The queue has a message with each title."""

    def __init__(self, machines):
        self.machines, self.cookies, self.pictures, self.nonce = machines, {}, {}, ""

    def ask(self, node, port, method, path, body=None, headers=(), seconds=30.0):
        """The status and the body; 0 and the reason without an answer."""

        def ask():
            session = {"Host": NAME, "Cookie": "; ".join(map("=".join, self.cookies.items()))}
            try:
                with closing(http.client.HTTPConnection(self.machines.addresses[node], port, seconds)) as talk:
                    talk.request(method, path, body, {**session, **dict(headers)})
                    answer = talk.getresponse()
                    if path == "/wp-login.php":
                        self.cookies.update(line.partition(";")[0].split("=", 1) for line in answer.headers.get_all("Set-Cookie", ()))
                    return answer.status, answer.read()
            except (OSError, http.client.HTTPException) as error:
                return 0, str(error).encode()

        with ThreadPoolExecutor(1, initializer=self.machines.join_network) as outside:
            return outside.submit(ask).result()

    def ask_queue(self, node, method, path, **fields):
        login = {"Authorization": f"Basic {encode(f'{USER}:{PASSWORD}')}", "Content-Type": "application/json"}
        return self.ask(node, QUEUE_PORT, method, f"/api/{path}", json.dumps(fields), login, 5.0)

    def install(self, node):
        site = {"weblog_title": "Blog", "user_name": USER, "admin_email": "a@example.test"}
        form = urlencode({**site, "admin_password": PASSWORD, "admin_password2": PASSWORD})
        assert b"Success" in self.ask(node, BLOG_PORT, "POST", "/wp-admin/install.php?step=2", form, FORM, 120.0)[1]
        assert self.ask(node, BLOG_PORT, "POST", "/wp-login.php", urlencode({"log": USER, "pwd": PASSWORD}), FORM)[0] == 302
        self.nonce = self.ask(node, BLOG_PORT, "GET", "/wp-admin/admin-ajax.php?action=rest-nonce")[1].decode()

    def _create(self, node, kind, body, headers):
        status, answer = self.ask(node, BLOG_PORT, "POST", f"/?rest_route=/wp/v2/{kind}", body, {"X-WP-Nonce": self.nonce, **headers})
        assert status == 201, answer
        return json.loads(answer)

    def publish(self, node, title):
        """Add a post with a picture, and a persistent message."""
        picture, headers = draw_picture(), {"Content-Type": "image/png", "Content-Disposition": f"attachment; filename={title}.png"}
        image = f'<img src="{self._create(node, "media", picture, headers)["source_url"]}">'
        self._create(node, "posts", urlencode({"title": title, "content": image, "status": "publish"}), FORM)
        message = {"routing_key": "jobs", "payload": title, "payload_encoding": "string", "properties": {"delivery_mode": 2}}
        assert self.ask_queue(node, "POST", "exchanges/%2f/amq.default/publish", **message) == (200, b'{"routed":true}')
        self.pictures[title] = picture

    def read_pictures(self, node, seconds=30.0):
        """The title of each post -> the picture that it shows."""
        status, answer = self.ask(node, BLOG_PORT, "GET", "/?rest_route=/wp/v2/posts", seconds=seconds)
        posts = {post["title"]["rendered"]: post["content"]["rendered"] for post in json.loads(answer)} if status == 200 else {}
        paths = {title: urlsplit(text.split('src="')[1].partition('"')[0]).path for title, text in posts.items() if "<img" in text}
        return {title: self.ask(node, BLOG_PORT, "GET", path, seconds=seconds)[1] for title, path in paths.items()}

    def read_messages(self, node):
        """They stay in the queue."""
        status, answer = self.ask_queue(node, "POST", "queues/%2f/jobs/get", count=99, ackmode="ack_requeue_true", encoding="auto")
        return [message["payload"] for message in json.loads(answer)] if status == 200 else []

    def reads_all(self, node):
        return self.read_pictures(node) == self.pictures and self.read_messages(node) == list(self.pictures)
