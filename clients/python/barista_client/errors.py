"""Errors, by the codes of docs/reference/errors.md."""

from __future__ import annotations

from typing import TYPE_CHECKING, Optional

from .advice import ADVICE

if TYPE_CHECKING:
    from .writes import Origin, Write

#: A replica that answers so is there, and says more than that none could be reached.
REFUSALS = frozenset(
    [
        "ERR_OVERLOADED",
        "ERR_STORAGE",
        "ERR_COPIED",
        "ERR_CLOCK_DRIFT",
        "ERR_BEHIND",
        "ERR_PROCEDURE",
        "ERR_CORRUPT",
        "ERR_UNKNOWN_METHOD",
    ]
)
#: After these the next replica may still serve the request; a write then goes there under the same client time.
TRY_NEXT = frozenset(["ERR_CONN", "ERR_TIMEOUT", "ERR_CLOSED", *REFUSALS])


class BaristaError(Exception):
    """A call that failed.

    ``code`` is stable and for programs, ``message`` says the particulars, ``advice`` what to do. ``write`` is set if
    the call was a write that may have taken effect all the same: ``session.send(error.write)`` tries it again so that
    it takes effect once.
    """

    def __init__(self, code: str, message: str, advice: Optional[str] = None) -> None:
        super().__init__(code, message)
        self.code = code
        self.message = message
        self.advice = advice if advice is not None else ADVICE.get(code, "See docs/reference/errors.md.")
        self.write: Optional[Write] = None

    def __str__(self) -> str:
        return f"{self.code}: {self.message}\n  {self.advice}"


class MissingError(BaristaError):
    """ERR_DEP: replicas answered, and none of them holds what the session needs. Nothing was written."""

    def __init__(self, message: str, missing: Mapping[Origin, int]) -> None:
        super().__init__("ERR_DEP", message)
        #: What the last replica that answered lacks: the accept time, for each origin, that it has yet to reach.
        self.missing = dict(missing)


class UnreachableError(BaristaError):
    """ERR_CONN: no replica answered. A write may have taken effect all the same."""

    def __init__(self, message: str) -> None:
        super().__init__("ERR_CONN", message)
