"""The pages of a scan."""

from __future__ import annotations

from typing import Dict, List, NamedTuple, Optional

from ._generated.barista import KeyValue, ttypes
from .checks import KEY_BYTES_MAX
from .connection import Connection
from .guarantees import Omissions
from .replies import malformed, missing_of, omissions_of, one_of, stamp_of, time_of, times_of
from .writes import Origin, Stamp

#: The most entries that one request asks for.
PAGE_ENTRIES = 1024


class Entry(NamedTuple):
    """A key of a scan, with its value."""

    key: str
    value: bytes


class Found(NamedTuple):
    entry: Entry
    stamp: Stamp
    #: The writes that produced the value, including that of ``stamp``.
    basis: Dict[Origin, int]


class Page(NamedTuple):
    connection: Connection
    found: List[Found]
    #: The last key that the page covers, or None if no keys remain.
    up_to: Optional[str]
    snapshot: Optional[int]
    expired: int
    omissions: Omissions


def read_page(connection: Connection, request: ttypes.ScanRequest) -> Page:
    """Fetch the next page of a scan."""
    reply = one_of(connection.call(KeyValue, "scan", request), "page", "missing")
    if isinstance(reply, ttypes.MissingReply):
        raise missing_of(connection, reply)
    if reply.entries is None:
        raise malformed("the entries of a page are missing")
    found = [_found(entry) for entry in reply.entries]
    return Page(connection, found, reply.upTo, reply.snapshot, time_of(reply.expired or 0), omissions_of(reply))


def _found(entry: ttypes.ScanEntry) -> Found:
    if not isinstance(entry.key, str) or not isinstance(entry.value, bytes):
        raise malformed("an entry of a page is incomplete")
    stamp = stamp_of(entry.stamp)
    return Found(Entry(entry.key, entry.value), stamp, {stamp.origin: stamp.accept_time, **times_of(entry.basis or [])})


def end_of_prefix(prefix: str) -> Optional[str]:
    """Return the first key after all keys with the prefix, or None. The rules match src/base/key-prefix.ts."""
    while prefix := prefix.rstrip("\U0010ffff"):
        prefix, last = prefix[:-1], ord(prefix[-1])
        # The surrogates lie between these two, and are not characters.
        end = prefix + chr(0xE000 if last == 0xD7FF else last + 1)
        if len(end.encode("utf-8")) <= KEY_BYTES_MAX:
            return end
    return None
