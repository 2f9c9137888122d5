"""Exceptions. docs/reference/errors.md lists their codes."""

from __future__ import annotations

from typing import Any, Mapping, Optional

from .advice import ADVICE
from .stamps import Origin

#: Errors from a reachable replica. They are more informative than ERR_CONN, so they take precedence over it.
REFUSALS = frozenset(
    [
        "ERR_OVERLOADED",
        "ERR_STORAGE",
        "ERR_COPIED",
        "ERR_CLOCK_DRIFT",
        "ERR_BEHIND",
        "ERR_PROCEDURE",
        "ERR_CORRUPT",
        "ERR_PARTIAL",
        "ERR_UNKNOWN_METHOD",
    ]
)
#: After these errors the session tries the next replica. A write keeps its sequence number.
TRY_NEXT = frozenset(["ERR_CONN", "ERR_TIMEOUT", "ERR_CLOSED", *REFUSALS])

_LOST_ADVICE = (
    "Waiting does not help, unless that replica returns with its data. Continue with the current data in a new "
    "session, and repeat the writes that are still needed."
)


class BaristaError(Exception):
    """A failed call.

    ``code`` is a stable identifier, ``message`` has the details, and ``advice`` suggests a remedy. ``write`` is set if
    the call was a write that may have taken effect. ``session.send(error.write)`` retries it idempotently.
    """

    def __init__(self, code: str, message: str, advice: Optional[str] = None) -> None:
        super().__init__(code, message)
        self.code = code
        self.message = message
        self.advice = advice if advice is not None else ADVICE.get(code, "See docs/reference/errors.md.")
        #: A ``Write`` or None. That type cannot be named here, because its module raises these errors.
        self.write: Any = None

    def __str__(self) -> str:
        return f"{self.code}: {self.message}\n  {self.advice}"


class MissingError(BaristaError):
    """ERR_DEP: every replica that responded is missing writes that the session depends on. Nothing was written."""

    def __init__(self, message: str, missing: Mapping[Origin, int], lost: bool = False) -> None:
        super().__init__("ERR_DEP", message, _LOST_ADVICE if lost else None)
        #: True if waiting is useless: no member has the writes, and the replica that accepted them is gone.
        self.lost = lost
        #: For each origin, the timestamp that the last responding replica has not reached.
        self.missing = dict(missing)


class UnreachableError(BaristaError):
    """ERR_CONN: no replica responded. A write may still have taken effect."""

    def __init__(self, message: str) -> None:
        super().__init__("ERR_CONN", message)
