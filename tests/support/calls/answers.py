"""What `osvc-ha answer` prints, for tests in which no other node exists."""

import json

from osvc_ha.host import Completed
from osvc_ha.machine.peers import MARK


def answer_with(value):
    """The output of a function that has returned this."""
    return Completed(0, f"Welcome\n{MARK}{json.dumps({'secrets': [], 'value': value})}\n", "")


def fail_with(kind, message):
    """The output of a function that has raised this error."""
    failure = {"classes": [f"{kind.__module__}.{kind.__name__}"], "message": message}
    return Completed(0, f"\n{MARK}{json.dumps({'secrets': [], 'failure': failure})}\n", "")
