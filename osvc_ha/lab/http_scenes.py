"""The demo's scenes with a web service behind the Traefiks of three nodes. Visitors come through n2 and n3."""

from __future__ import annotations

from osvc_ha.admin.drill.ledger import summarise

from .http_lab import HttpLab
from .report import SceneResult
from .scenes import MANY, READ_RATE, Limits, Scene, calm, judge, run_under


def play(lab: HttpLab, scene: Scene[HttpLab], number: int) -> SceneResult:
    """Run one scene, which begins with the service on n1, and judge it."""
    lab.place("n1")
    clients = [lab.client(f"http{number}-{node}", node, READ_RATE) for node in ("n2", "n3")]
    ledgers = run_under(clients, lambda: scene.act(lab))
    return judge(scene.name, scene.limits, summarise(ledgers, {client.name: lab.kept(client) for client in clients}))


def move(lab: HttpLab) -> None:
    """OpenSVC stops the only instance, and starts it on another node."""
    lab.stop("n1")
    lab.start("n2")


def lose_node(lab: HttpLab) -> None:
    """One of two nodes that run it is lost, and comes back without it."""
    lab.place("n1", "n2")
    calm(lab)
    lab.lose("n1")
    lab.boot("n1")


def nobody(lab: HttpLab) -> None:
    """It is stopped until every node has answered 503, and started again."""
    lab.place()
    lab.start("n1")


HTTP_SCENES: tuple[Scene[HttpLab], ...] = (
    Scene("HTTP: OpenSVC moves a web service (planned)", move, Limits(2.0, MANY)),
    Scene("HTTP: one of its two nodes is lost", lose_node, Limits(2.0, 3)),
    Scene("HTTP: nobody has it, every node says 503, and it returns", nobody, Limits(2.5, MANY)),
)
