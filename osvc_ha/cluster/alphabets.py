"""Which characters may reach a config file. Every text of an operator or an image is checked here.

Sets are faster than regular expressions: a thousand listeners are tens of thousands of checks.
"""

from __future__ import annotations

import string

_WORD = string.ascii_letters + string.digits
NAME = frozenset(_WORD + "-_")
NODE = frozenset(_WORD + ".-_")
GROUP = frozenset(_WORD + ".-_")
OBJECT_PATH = frozenset(_WORD + ".-_/")
FILE_PATH = frozenset(_WORD + ".-_/+@")
ADDRESS = frozenset(_WORD + "._-:")
# RFC 3986 without the characters that HAProxy's config gives a meaning to (quotes, #, $, \, brackets).
URL_PATH = frozenset(_WORD + "-._~%!&()*+,;=:@/?")
LONGEST_NAME = 64
LONGEST_VALUE = 255


def is_of(alphabet: frozenset[str], value: str, longest: int = LONGEST_VALUE) -> bool:
    """Does a value hold only these characters, at least one and not too many?"""
    return 0 < len(value) <= longest and alphabet.issuperset(value)


def shown(value: str) -> str:
    """Return a value for a message: control characters escaped, cut when it is long."""
    text = value if value.isprintable() else value.encode("unicode_escape").decode("ascii")
    return text if len(text) <= 60 else f"{text[:57]}..."
