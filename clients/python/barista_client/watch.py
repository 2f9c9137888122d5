"""Streams of changes to the keys with a prefix."""

from __future__ import annotations

import base64
import binascii
import threading
import uuid
from collections import deque
from typing import Any, Callable, Deque, Iterator, List, Mapping, NamedTuple, Optional
from zlib import crc32

from thrift.protocol.TBinaryProtocol import TBinaryProtocol
from thrift.transport.TTransport import TMemoryBuffer

from ._generated.barista import KeyValue, ttypes
from .connection import LIST_SIZE_MAX, Connection
from .errors import TRY_NEXT, BaristaError, MissingError, UnreachableError
from .guarantees import Omissions
from .replies import malformed, missing_of, omissions_of, one_of, stamp_of, times_of
from .writes import Origin, Stamp

#: The number of changes in one request.
CHANGES = 1_024
#: How long one request waits at a replica for a change, in seconds.
SLICE = 10.0


class Change(NamedTuple):
    """A write reported by a watch. Each write is reported once."""

    key: str
    #: The current value of the key, or None if the key is absent.
    value: Optional[bytes]
    #: The write ID, and the client that made the write.
    stamp: Stamp
    client: str
    #: The write that set or deleted the current value: ``stamp``, or a later write.
    standing: Stamp
    #: True if the write contributes to the current value; False if a later write overwrote it.
    stands: bool
    #: True if the write arrived late, and is ordered before an already reported write on its key.
    reordered: bool
    #: The value that the write set, if it was overwritten.
    lost: Optional[bytes]
    #: The timestamp at which the value expires, or None if it does not.
    expires: Optional[int]


class Watch(Iterator[Change]):
    """A blocking iterator over changes. After an error, ``next`` resumes from the same position.

    The watch fetches more changes only when the program has consumed the previous ones. It uses its own connections, so
    it does not block the session. ``close`` ends the iteration, and may be called from another thread.
    """

    def __init__(
        self,
        connections: List[Connection],
        prefix: str,
        position: ttypes.WatchFrom,
        needs: Optional[List[ttypes.VectorEntry]],
        on_read: Callable[[str, Stamp, Mapping[Origin, int]], None],
        on_omitted: Callable[[str, Omissions], None],
    ) -> None:
        self._connections = connections
        self._prefix = prefix
        self._on_read = on_read
        self._on_omitted = on_omitted
        self._name = str(uuid.uuid4())
        self._closed = threading.Event()
        self._changes: Deque[ttypes.WatchChange] = deque()
        #: The session's dependencies, until a replica that has them responds.
        self._needs = needs
        #: The position after all buffered changes.
        self._end: ttypes.WatchCursor = position.cursor or self._ask(position, 0).cursor
        #: The position after the last delivered change.
        self._cursor: ttypes.WatchCursor = self._end

    @property
    def cursor(self) -> str:
        """The position after the last delivered change, for ``watch(prefix, cursor=...)``. Valid only in Python."""
        buffer = TMemoryBuffer()
        self._cursor.write(TBinaryProtocol(buffer))
        scope = self._prefix.encode() + b"\0" + buffer.getvalue()
        return base64.urlsafe_b64encode(crc32(scope).to_bytes(4, "big") + scope).decode()

    def __iter__(self) -> Watch:
        return self

    def __next__(self) -> Change:
        while not self._changes and not self._closed.is_set():
            try:
                reply = self._ask(ttypes.WatchFrom(cursor=self._end), SLICE)
            except BaristaError:
                if self._closed.is_set():
                    break
                raise
            self._on_omitted(self._prefix, omissions_of(reply))
            self._cursor = self._end if reply.changes else reply.cursor
            self._end = reply.cursor
            self._changes.extend(reply.changes)
        if self._closed.is_set():
            raise StopIteration
        change = _change(self._changes[0])
        basis = times_of(self._changes[0].basis or [])
        self._cursor = self._behind(self._changes.popleft())
        self._on_read(change.key, change.standing, basis)
        return change

    def close(self) -> None:
        """End the iteration and close the connections. Idempotent."""
        self._closed.set()
        for connection in self._connections:
            connection.interrupt()

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *_: Any) -> None:
        self.close()

    def _behind(self, change: ttypes.WatchChange) -> ttypes.WatchCursor:
        """Return the position after a buffered change."""
        end = self._end
        if not self._changes:
            return end
        if end.base is not None:
            return ttypes.WatchCursor(told=end.told, target=end.target, base=end.base, after=change.key)
        origin, time = change.stamp.origin, change.stamp.acceptTime
        if self._changes[0].stamp == change.stamp:
            # Until all parts of a batch are delivered, the cursor is just before it. At the start it would miss deletes.
            time -= 1
        others = [entry for entry in self._cursor.told if entry.origin != origin]
        # A change that is reported again must not move the cursor backwards.
        known = [entry.acceptTime for entry in self._cursor.told if entry.origin == origin]
        told = ttypes.VectorEntry(origin=origin, acceptTime=max([time, *known]))
        return ttypes.WatchCursor(told=[*others, told], target=end.target)

    def _ask(self, position: ttypes.WatchFrom, wait: float) -> ttypes.WatchChanges:
        """Return the first reply from a replica that has all changes reported so far."""
        request = ttypes.WatchRequest(
            prefix=self._prefix or None,
            position=position,
            needs=self._needs,
            changesMax=CHANGES,
            budgetMs=round(wait * 1000),
            name=self._name,
        )
        lacking: Optional[MissingError] = None
        last: Optional[BaristaError] = None
        for connection in self._connections:
            try:
                reply = one_of(connection.call(KeyValue, "watch", request), "changes", "missing")
            except BaristaError as error:
                if error.code not in TRY_NEXT:
                    raise
                last = error
                continue
            if isinstance(reply, ttypes.WatchChanges):
                if reply.cursor is None or reply.changes is None:
                    raise malformed("a cursor is missing")
                self._needs = None
                return reply
            lacking = missing_of(connection, reply)
        if lacking is not None:
            raise lacking
        assert last is not None, "at least one endpoint must have failed"
        raise UnreachableError(f"no replica could be reached: {last.message}") from last


def position_of(prefix: str, cursor: Optional[str], start: bool) -> ttypes.WatchFrom:
    """Return the start position of a watch. Raises ERR_TOKEN if the cursor is corrupt or for another prefix."""
    if cursor is None:
        nothing = ttypes.WatchCursor(told=[], target=[])
        return ttypes.WatchFrom(cursor=nothing) if start else ttypes.WatchFrom(now=ttypes.FromNow())
    if start:
        raise ValueError("pass either start or cursor, not both")
    scope = prefix.encode() + b"\0"
    try:
        given = base64.b64decode(cursor, altchars=b"-_", validate=True)
        if given[:4] != crc32(given[4:]).to_bytes(4, "big") or not given[4:].startswith(scope):
            raise ValueError("its checksum or its prefix does not match")
        told = ttypes.WatchCursor()
        told.read(TBinaryProtocol(TMemoryBuffer(given[4 + len(scope) :]), container_length_limit=LIST_SIZE_MAX))
    except (binascii.Error, ValueError, EOFError, TypeError) as error:
        raise BaristaError("ERR_TOKEN", f"the watch cursor is not valid for this prefix: {error}") from error
    return ttypes.WatchFrom(cursor=told)


def _change(change: ttypes.WatchChange) -> Change:
    stamp, standing = stamp_of(change.stamp), stamp_of(change.standing)
    if not isinstance(change.key, str) or not isinstance(change.client, str):
        raise malformed("a key or client is missing")
    if not isinstance(change.stands, bool) or not isinstance(change.reordered, bool):
        raise malformed("the outcome of a change is missing")
    return Change(
        change.key,
        change.value,
        stamp,
        change.client,
        standing,
        change.stands,
        change.reordered,
        change.lost,
        change.expires,
    )
