"""A Thrift client for Barista's eventually consistent key-value store, with session guarantees.

    with connect("till-7:7070", "depot.example:7070") as session:
        session.put("table-4", b"two espressos")
        session.get("table-4")
"""

from .connection import Connection, Endpoint
from .errors import BaristaError, MissingError, UnreachableError
from .guarantees import DEFAULT_GUARANTEES, GUARANTEES
from .history import Conflict, Fate, PastWrite
from .scan import Entry
from .session import Session, connect
from .tls import Tls
from .watch import Change, Watch
from .writes import Operation, Origin, Stamp, Write

__all__ = [
    "DEFAULT_GUARANTEES",
    "GUARANTEES",
    "BaristaError",
    "Change",
    "Conflict",
    "Connection",
    "Endpoint",
    "Entry",
    "Fate",
    "MissingError",
    "Operation",
    "Origin",
    "PastWrite",
    "Session",
    "Stamp",
    "Tls",
    "UnreachableError",
    "Watch",
    "Write",
    "connect",
]
