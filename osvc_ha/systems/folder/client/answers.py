"""Answers another node: one line of JSON for each question. Questions with an id are answered side by side, and so in any order."""

from __future__ import annotations

import json
import threading
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from typing import Any

from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.systems.folder.config import Config, config_from

from .receiver import CopyReceiver, Receiver


def make_receiver(config: Config, host: Host) -> Receiver:
    """Return the receiver of a folder's method."""
    if config.by_snapshots:
        from .snapshots.receiver import SnapshotReceiver

        return SnapshotReceiver(config, host)
    if config.is_mirror:
        from .mirror.receiver import MirrorReceiver

        return MirrorReceiver(config, host)
    return CopyReceiver(config, host)


def answer_questions(questions: Iterable[str], say: Callable[[str], None], host: Host) -> None:
    """Say the folder's record after each question, or the error."""
    receivers = dict[Config, Receiver]()
    saying = threading.Lock()

    def answer(receiver: Receiver, question: Mapping[str, Any]) -> None:
        line = json.dumps({**_obey(receiver, question), "id": question.get("id")})
        with saying, suppress(BrokenPipeError):
            say(line)

    try:
        for question in (json.loads(line) for line in questions if line.endswith("\n")):
            if (config := config_from(question["config"])) not in receivers:
                receivers[config] = make_receiver(config, host)
            if "id" in question:
                threading.Thread(target=answer, args=(receivers[config], question)).start()
            else:
                answer(receivers[config], question)
    finally:
        for receiver in receivers.values():
            receiver.close()


def _obey(receiver: Receiver, question: Mapping[str, Any]) -> dict[str, Any]:
    if question["do"] not in receiver.words:
        return {"error": f"its osvc_ha does not know `{question['do']}`; upgrade it"}
    try:
        getattr(receiver, question["do"])(**question["with"])
        return receiver.disk.read()._asdict()
    except (HaError, OSError) as error:
        return {"error": str(error)}
