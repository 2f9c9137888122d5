"""A session over one or several replicas."""

from __future__ import annotations

import contextlib
import threading
import time
import uuid
from typing import Any, Callable, Dict, Iterable, Iterator, List, Mapping, NamedTuple, Optional, Sequence, Type, TypeVar, Union
from types import TracebackType

from ._generated.barista import KeyValue
from ._generated.barista import ttypes
from .checks import check_batch, check_id, check_key, check_value
from .connection import Connection, Endpoint
from .errors import REFUSALS, TRY_NEXT, BaristaError, MissingError, UnreachableError
from .guarantees import DEFAULT_GUARANTEES, Omissions, SessionState
from .history import (
    CONFLICTS,
    HISTORY_WRITES,
    Conflict,
    Loser,
    PastWrite,
    conflict_of,
    dismissing,
    newest,
    read_conflicts,
    read_history,
    read_loser,
    restoring,
)
from .replies import malformed, missing_of, omissions_of, one_of, stamp_of, time_of, times_of, vector_of
from .scan import PAGE_ENTRIES, Entry, Page, end_of_prefix, read_page
from .tls import Tls
from .watch import SLICE, Watch, position_of
from .writes import Operation, Origin, Stamp, Write

_Answer = TypeVar("_Answer")

#: Seconds during which a write may fail over to the next replica. Later, a retry may no longer be deduplicated.
_RETRY_WINDOW = 600.0
#: Seconds after which a replica is asked again whether its first sync is unfinished.
_PARTIAL_CHECK = 10.0
#: After these errors, a request that was sent may have taken effect.
_AMBIGUOUS = frozenset(["ERR_CONN", "ERR_TIMEOUT", "ERR_CLOSED", "ERR_STORAGE", "ERR_PROTOCOL", "ERR_INTERNAL"])


def connect(
    *endpoints: Union[str, Endpoint],
    guarantees: Iterable[str] = DEFAULT_GUARANTEES,
    timeout: float = 5.0,
    client: Optional[str] = None,
    tls: Optional[Tls] = None,
) -> Session:
    """Create a session over the replicas at these endpoints (``"host:port"``), which are tried in order.

    ``guarantees`` is a subset of ``GUARANTEES``. ``timeout`` is the number of seconds that a call to one replica may
    make no progress. ``client`` is the client ID, random by default. Never reuse the ID of an earlier session, because
    its sequence numbers would repeat. ``tls`` holds the certificates for replicas that use TLS.

    The session connects to a replica on the first call that needs it.
    """
    return Session(endpoints, guarantees=guarantees, timeout=timeout, client=client, tls=tls)


class Session:
    """A client's view of the store, with session guarantees.

    A call tries the replicas in order, and returns the first reply that satisfies the guarantees. It raises
    ``MissingError`` (ERR_DEP) if every responding replica lags behind the session, ``UnreachableError`` (ERR_CONN) if
    none responds, and otherwise ``BaristaError`` with a code from docs/reference/errors.md. A session is thread-safe,
    and executes its calls sequentially.
    """

    def __init__(
        self,
        endpoints: Iterable[Union[str, Endpoint]],
        *,
        guarantees: Iterable[str] = DEFAULT_GUARANTEES,
        timeout: float = 5.0,
        client: Optional[str] = None,
        tls: Optional[Tls] = None,
    ) -> None:
        self._timeout = timeout
        self._tls = tls
        self._connections: List[Connection] = self._connections_to(endpoints)
        self._state = SessionState(check_id(client) if client is not None else str(uuid.uuid4()), guarantees)
        #: For each replica, the time of its next check, and whether it had only a part of the store.
        self._partial: Dict[Endpoint, tuple[float, bool]] = {}
        self._lock = threading.Lock()
        self._closed = False

    @property
    def client(self) -> str:
        """The client ID."""
        return self._state.client

    def roam(self, *endpoints: Union[str, Endpoint]) -> None:
        """Switch to these replicas, in this order. The session keeps its guarantees."""
        connections = self._connections_to(endpoints)
        with self._lock:
            for connection in self._connections:
                connection.close()
            self._connections = connections

    def get(self, key: str) -> Optional[bytes]:
        """Return the value, or None if the key is absent (ERR_KEY)."""
        check_key(key)
        with self._lock:
            needs = vector_of(self._state.needs_of(key))
            request = ttypes.GetRequest(key=key, needs=needs, asOf=self._state.as_of)
            found = self._first(lambda connection: _read(connection, request))
            if isinstance(found, _Absent):
                self._state.missed(found.expired)
                self._state.absent(key, found.basis)
                return None
            value, stamp, basis = found
            self._state.found(key, stamp, basis)
            return value

    def put(self, key: str, value: Union[bytes, bytearray, memoryview], *, ttl_ms: Optional[int] = None) -> Stamp:
        """Set the key. The replica named in the returned write ID has the write, on disk if it has a data directory.

        With ``ttl_ms``, the value expires at all replicas after that many milliseconds, up to ten years.
        """
        return self._write(key, Operation.put(value, ttl_ms=ttl_ms))

    def delete(self, key: str) -> Stamp:
        """Delete the key. Deleting an absent key is an ordinary write."""
        return self._write(key, Operation.delete())

    # The following operations apply to the value at their position in the write order, exactly once. An operation that
    # does not apply to that value is accepted, and has no effect.

    def increment(self, key: str, by: int = 1) -> Stamp:
        """Add to a number, which is stored as decimal digits. An absent key counts as 0."""
        return self._write(key, Operation.increment(by))

    def append(self, key: str, value: Union[bytes, bytearray, memoryview]) -> Stamp:
        """Append bytes to the value."""
        return self._write(key, Operation.append(value))

    def add_to_set(self, key: str, member: str) -> Stamp:
        """Add a member to a set, which is stored as a sorted JSON array of unique strings."""
        return self._write(key, Operation.add_to_set(member))

    def remove_from_set(self, key: str, member: str) -> Stamp:
        """Remove a member from a set."""
        return self._write(key, Operation.remove_from_set(member))

    def put_if_absent(
        self, key: str, value: Union[bytes, bytearray, memoryview], *, ttl_ms: Optional[int] = None
    ) -> Stamp:
        """Set the key if it is absent or expired. Among concurrent calls, the earliest in the write order wins."""
        return self._write(key, Operation.put_if_absent(value, ttl_ms=ttl_ms))

    def batch(
        self,
        operations: Mapping[str, Operation],
        *,
        checks: Optional[Mapping[str, Union[bytes, bytearray, memoryview, None]]] = None,
    ) -> Stamp:
        """Apply one operation to each of several keys atomically. ``get_many`` sees all of the batch or none of it.

        Raises ERR_BATCH unless the batch has 1 to 128 keys and at most 1 MiB.

        ``checks`` has the value that each of up to 128 keys must have at the accepting replica, or None if it must be
        absent. Otherwise nothing is written (ERR_NODE). This is exact only among writers at one replica. If the reply
        is lost, the call raises ERR_OUTCOME, and ``send(error.write)`` asks the same replica again.
        """
        check_batch({check_key(key): operation.operand for key, operation in operations.items()})
        expected = {check_key(key): None if value is None else check_value(value) for key, value in (checks or {}).items()}
        with self._lock:
            return self._send(self._state.next_batch(operations, expected))

    def get_many(self, keys: Iterable[str]) -> Dict[str, bytes]:
        """Read up to 1,024 keys from one snapshot. The result omits absent keys.

        Raises ERR_BEHIND if every responding replica is still catching up.
        """
        asked = [check_key(key) for key in keys]
        with self._lock:
            needs = vector_of(self._state.needs_of_all(asked))
            request = ttypes.GetManyRequest(keys=asked, needs=needs, asOf=self._state.as_of)
            found, expired, omissions = self._first(lambda connection: _read_many(connection, request))
            self._state.missed(expired)
            for key, (_, stamp, basis) in found.items():
                self._state.found(key, stamp, basis)
            self._state.omitted(omissions, set(asked).__contains__)
            return {key: value for key, (value, _, _) in found.items()}

    def scan(
        self,
        prefix: str = "",
        *,
        after: Optional[str] = None,
        reverse: bool = False,
        limit: Optional[int] = None,
        snapshot: bool = True,
    ) -> Iterator[Entry]:
        """Iterate over the keys that start with ``prefix`` and their values, in the order of their UTF-8 bytes.

        The scan starts when its first entry is requested, and the session records each entry as read. All pages come
        from one snapshot at one replica, which expires a minute after the last page (ERR_SNAPSHOT). Without
        ``snapshot``, each page may come from another state and replica. To resume after an error, pass the last key
        as ``after``. Raises ERR_BEHIND if every responding replica is still catching up.
        """
        if prefix != "":
            check_key(prefix)
        if after is not None and not check_key(after).startswith(prefix):
            raise BaristaError("ERR_OPTION", f"after must be a whole key with the prefix {prefix!r}, not {after!r}")
        if limit is not None and (not isinstance(limit, int) or isinstance(limit, bool) or limit < 0):
            raise BaristaError("ERR_OPTION", f"limit must be an integer from 0, not {limit!r}")
        request = ttypes.ScanRequest(
            atLeast=prefix or None, below=end_of_prefix(prefix), reverse=bool(reverse), after=after, hold=bool(snapshot)
        )
        return self._scan(prefix, request, float("inf") if limit is None else limit)

    def _scan(self, prefix: str, request: ttypes.ScanRequest, left: float) -> Iterator[Entry]:
        page: Optional[Page] = None
        try:
            while left > 0 and (page is None or page.up_to is not None):
                request.entriesMax = min(left, PAGE_ENTRIES)
                with self._lock:
                    page = self._next_page(prefix, request, page)
                request.after, request.snapshot = page.up_to, page.snapshot
                left -= len(page.found)
                for entry, stamp, basis in page.found:
                    with self._lock:
                        # The snapshot may be older than later reads. With a basis, this adds to their dependencies.
                        self._state.found(entry.key, stamp, basis)
                    yield entry
        except BaristaError:
            # The replica may be unreachable, and its snapshot expires by itself.
            page = None
            raise
        finally:
            if page is not None and page.snapshot is not None:
                self._release(page.connection, request)

    def _next_page(self, prefix: str, request: ttypes.ScanRequest, last: Optional[Page]) -> Page:
        if last is None or last.snapshot is None or self._closed:
            request.needs, request.asOf = vector_of(self._state.needs_under(prefix)), self._state.as_of
            page = self._first(lambda connection: read_page(connection, request))
        elif last.connection in self._connections:
            page = read_page(last.connection, request)
        else:
            raise BaristaError("ERR_SNAPSHOT", "the session has left the replica that holds the scan's snapshot")
        self._state.missed(page.expired)
        self._state.omitted(page.omissions, lambda key: key.startswith(prefix))
        return page

    def _release(self, connection: Connection, request: ttypes.ScanRequest) -> None:
        """Free the snapshot of a scan that ends early. A replica holds only a few."""
        # The garbage collector may end a scan within another call of this thread, which has the lock.
        if not self._lock.acquire(blocking=False):
            return
        try:
            request.entriesMax, request.hold = 1, False
            if not self._closed and connection in self._connections:
                with contextlib.suppress(BaristaError):
                    read_page(connection, request)
        finally:
            self._lock.release()

    def merge(
        self,
        key: str,
        value: Union[bytes, bytearray, memoryview],
        procedure: str,
        *,
        expects: Union[bytes, bytearray, memoryview, None] = None,
        expects_absent: bool = False,
        reads: Sequence[str] = (),
    ) -> Stamp:
        """Set the key if it has the expected value. Otherwise, a merge procedure computes the result.

        ``procedure`` is a name such as ``"keep-both@1"``. Without an expected value, the procedure always runs. Raises
        ERR_PROCEDURE if no reachable replica has it. The procedure also receives the values of the keys in ``reads``,
        which raises ERR_PRUNED unless the cluster uses ``--history whole``.
        """
        operation = Operation.merge(value, procedure, expects=expects, expects_absent=expects_absent, reads=reads)
        return self._write(key, operation)

    def send(self, write: Write) -> Stamp:
        """Retry a failed write of this session (``error.write``) with its original sequence number.

        The retry is idempotent within the cluster's retry window, 10 minutes by default. After that, the write may be
        applied twice.
        """
        if write.client != self.client:
            raise ValueError(f"the write belongs to client {write.client}, but this session is client {self.client}")
        with self._lock:
            return self._send(write)

    def history(self, key: str) -> Iterator[PastWrite]:
        """Iterate in order over the writes on the key that the replica still has, with the outcome of each.

        Compacted writes come first, as one entry. The session records all entries as read.
        """
        check_key(key)
        after: Optional[ttypes.AcceptStamp] = None
        while True:
            with self._lock:
                needs = vector_of(self._state.needs_of(key))
                request = ttypes.HistoryRequest(key=key, after=after, writesMax=HISTORY_WRITES, needs=needs)
                page, after, basis = self._first(lambda connection: read_history(connection, request))
                if page:
                    self._state.found(key, page[-1].stamp, newest(page))
                self._state.absent(key, basis)
            yield from page
            if after is None:
                return

    def restore(self, key: str, stamp: Stamp) -> Stamp:
        """Re-apply a losing write. ``history`` and ``conflicts`` provide its write ID.

        A write that set a value becomes an unconditional put, with its time to live. A JSON merge patch is applied
        again. Any other operation is repeated, unless it is still in effect (ERR_OPTION). Raises ERR_GONE if the
        replica no longer has the write, and ``MissingError`` if no responding replica has received it yet.
        """
        return self._resolve(key, stamp, restoring)

    def dismiss(self, key: str, stamp: Stamp) -> Stamp:
        """Remove the conflict of the losing write from ``conflicts``, at every replica. The value is unchanged.

        Raises ERR_GONE and ``MissingError`` as ``restore`` does.
        """
        return self._resolve(key, stamp, dismissing)

    def _resolve(self, key: str, stamp: Stamp, operation_for: Callable[[Loser], Operation]) -> Stamp:
        check_key(key)
        origin = ttypes.Origin(id=stamp.origin.id, incarnation=stamp.origin.incarnation)
        only = ttypes.AcceptStamp(acceptTime=stamp.accept_time, origin=origin)
        with self._lock:
            needs = dict(self._state.needs_of(key))
            needs[stamp.origin] = max(needs.get(stamp.origin, 0), stamp.accept_time)
            request = ttypes.HistoryRequest(key=key, only=only, writesMax=1, needs=vector_of(needs))
            loser = self._first(lambda connection: read_loser(connection, request))
            if loser is None:
                raise BaristaError("ERR_GONE", f"the replica has no write {stamp} on {key!r}")
            operation = operation_for(loser)
            # The new write must be ordered after the winner, whichever replica accepts it.
            by = loser.write.fate.by
            for shown in [stamp] if by is None else [stamp, by]:
                self._state.found(key, shown, {shown.origin: shown.accept_time})
            return self._send(self._state.next_write(key, operation))

    def conflicts(self, prefix: str = "") -> Iterator[Conflict]:
        """Iterate over the writes that lost a conflict, on keys that start with ``prefix``.

        The session records them as read.
        """
        if prefix:
            check_key(prefix)
        position = ttypes.ConflictsFrom(start=ttypes.FromStart())
        more = True
        while more:
            with self._lock:
                needs = vector_of(self._state.needs_under(prefix))
                request = ttypes.ConflictsRequest(prefix=prefix or None, position=position, needs=needs, conflictsMax=CONFLICTS)
                reply = self._first(lambda connection: read_conflicts(connection, request))
                told = [conflict_of(conflict) for conflict in reply.conflicts]
                for conflict in told:
                    shown = [conflict.stamp] if conflict.winner is None else [conflict.stamp, conflict.winner]
                    for stamp in shown:
                        self._state.found(conflict.key, stamp, {stamp.origin: stamp.accept_time})
            yield from told
            position, more = ttypes.ConflictsFrom(cursor=reply.cursor), reply.more

    def watch(self, prefix: str = "", *, cursor: Optional[str] = None, start: bool = False) -> Watch:
        """Iterate over changes to keys that start with ``prefix``. Each change is reported once.

        By default the watch reports only future changes. With ``start``, it first reports all existing keys. With
        ``cursor``, it resumes an earlier watch of the same prefix, at any replica. The watch has started when this
        method returns. Raises ERR_FOLDED, now or during iteration, if changes may have left no trace. The session
        records all changes as read.
        """
        if prefix:
            check_key(prefix)
        position = position_of(prefix, cursor, start)
        with self._lock:
            if self._closed:
                raise BaristaError("ERR_CLOSED", "the session was closed")
            connections = [Connection(other.endpoint, self._timeout + SLICE, self._tls) for other in self._connections]
            needs = vector_of(self._state.needs_under(prefix))
        return Watch(connections, prefix, position, needs, self._saw, self._omitted)

    def _saw(self, key: str, stamp: Stamp, basis: Mapping[Origin, int]) -> None:
        with self._lock:
            self._state.found(key, stamp, basis)

    def _omitted(self, prefix: str, omissions: Omissions) -> None:
        with self._lock:
            self._state.omitted(omissions, lambda key: key.startswith(prefix))

    def close(self) -> None:
        """Close the connections. Later calls raise ERR_CLOSED."""
        with self._lock:
            self._closed = True
            for connection in self._connections:
                connection.close()

    def __enter__(self) -> Session:
        return self

    def __exit__(
        self,
        kind: Optional[Type[BaseException]],
        error: Optional[BaseException],
        traceback: Optional[TracebackType],
    ) -> None:
        self.close()

    def _connections_to(self, endpoints: Iterable[Union[str, Endpoint]]) -> List[Connection]:
        parsed = [Endpoint.parse(endpoint) if isinstance(endpoint, str) else endpoint for endpoint in endpoints]
        if not parsed:
            raise ValueError("a session needs at least one endpoint")
        return [Connection(endpoint, self._timeout, self._tls) for endpoint in parsed]

    def _write(self, key: str, operation: Operation) -> Stamp:
        with self._lock:
            return self._send(self._state.next_write(check_key(key), operation))

    def _send(self, write: Write) -> Stamp:
        common = {
            "client": write.client,
            "clientTime": write.client_time,
            "after": write.after,
            "needs": vector_of(write.needs),
        }
        method, request = _request(write, common)
        try:
            if write.checks:
                stamp = self._send_checked(write, method, request)
            else:
                stamp = self._first(lambda connection: _accepted(connection, method, request), _RETRY_WINDOW)
        except BaristaError as error:
            error.write = write
            raise
        for key, operation in write.operations.items():
            self._state.wrote(key, stamp, operation.is_blind)
            self._state.rests_on(key, operation.reads)
        return stamp

    def _send_checked(self, write: Write, method: str, request: Any) -> Stamp:
        """Stay at a replica that may have accepted the batch. Another could fail a check, and deny that it was written."""

        def attempt(connection: Connection) -> Stamp:
            endpoint, sent = str(connection.endpoint), connection.sent
            if write.in_doubt_at not in ([], [endpoint]):
                raise UnreachableError(f"{write.in_doubt_at[0]} did not reply")
            try:
                return _accepted(connection, method, request)
            except BaristaError as error:
                if connection.sent > sent and error.code in _AMBIGUOUS:
                    write.in_doubt_at[:] = [endpoint]
                raise

        try:
            return self._first(attempt)
        except BaristaError as error:
            if not write.in_doubt_at:
                raise
            message = f"the batch was sent to {write.in_doubt_at[0]}, which may have accepted it: {error.message}"
            advice = "Retry it with session.send(error.write), or read its keys at that replica."
            raise BaristaError("ERR_OUTCOME", message, advice) from error

    def _is_partial(self, connection: Connection) -> bool:
        """True if the replica's first sync is unfinished, so that it is used only after the others."""
        due, is_partial = self._partial.get(connection.endpoint, (0.0, False))
        if time.monotonic() >= due:
            is_partial = connection.call(KeyValue, "holds", ttypes.HoldsRequest(needs=[], budgetMs=0)).isPartial is True
            self._partial[connection.endpoint] = (time.monotonic() + _PARTIAL_CHECK, is_partial)
        return is_partial

    def _first(self, ask: Callable[[Connection], _Answer], window: float = float("inf")) -> _Answer:
        """Return the first reply that satisfies the session. After an ambiguous failure, stop after ``window`` seconds."""
        if self._closed:
            raise BaristaError("ERR_CLOSED", "the session was closed")
        lacking: Optional[MissingError] = None
        refusal: Optional[BaristaError] = None
        last: Optional[BaristaError] = None
        # Use both clocks: the monotonic one stops while the machine sleeps, and the wall clock may be set back.
        begun, wall = time.monotonic(), time.time()
        queue = list(self._connections)
        for turn, connection in enumerate(queue):
            if last is not None and max(time.monotonic() - begun, time.time() - wall) >= window:
                break
            try:
                may_yield = turn < len(self._connections) and turn + 1 < len(queue)
                if may_yield and self._is_partial(connection):
                    queue.append(connection)
                    continue
                return ask(connection)
            except MissingError as error:
                lacking = error
            except BaristaError as error:
                if error.code not in TRY_NEXT:
                    raise
                if error.code in REFUSALS:
                    refusal = error
                else:
                    last = error
        if lacking is not None:
            raise lacking
        if refusal is not None:
            raise refusal
        assert last is not None, "at least one endpoint must have failed"
        raise UnreachableError(f"no replica could be reached: {last.message}") from last


# The Thrift struct and its operand field, for each kind of operation.
_OPERATIONS: Mapping[str, tuple[Any, Optional[str]]] = {
    "put": (ttypes.PutOperation, "value"),
    "remove": (ttypes.DeleteOperation, None),
    "increment": (ttypes.IncrementOperation, "by"),
    "append": (ttypes.AppendOperation, "bytes"),
    "setAdd": (ttypes.SetAddOperation, "member"),
    "setRemove": (ttypes.SetRemoveOperation, "member"),
    "putIfAbsent": (ttypes.PutIfAbsentOperation, "value"),
}


# The Thrift struct for each kind whose operand is a mapping of fields.
_OF_FIELDS: Mapping[str, Any] = {
    "merge": ttypes.MergeOperation,
    "putFor": ttypes.PutForOperation,
    "putIfAbsentFor": ttypes.PutIfAbsentForOperation,
}


def _request(write: Write, common: Mapping[str, Any]) -> tuple[str, Any]:
    """Return the Thrift method and the request for the write."""
    if write.is_batch:
        parts = [ttypes.BatchPart(key=key, operation=_union(operation)) for key, operation in write.operations.items()]
        batch = ttypes.BatchRequest(parts=parts, **common)
        checks = [ttypes.BatchCheck(key=key, expected=value) for key, value in write.checks.items()]
        return ("checkedBatch", ttypes.CheckedBatchRequest(batch=batch, checks=checks)) if checks else ("batch", batch)
    ((key, operation),) = write.operations.items()
    if operation.kind == "put":
        return "put", ttypes.PutRequest(key=key, value=operation.operand, **common)
    if operation.kind == "remove":
        return "remove", ttypes.DeleteRequest(key=key, **common)
    return "write", ttypes.WriteRequest(key=key, operation=_union(operation), **common)


def _union(operation: Operation) -> Any:
    kind, operand = operation
    if kind in _OF_FIELDS:
        return ttypes.Operation(**{kind: _OF_FIELDS[kind](**operand)})
    struct, field = _OPERATIONS[kind]
    return ttypes.Operation(**{kind: struct() if field is None else struct(**{field: operand})})


def _read_many(
    connection: Connection, request: ttypes.GetManyRequest
) -> tuple[Dict[str, tuple[bytes, Stamp, Dict[Origin, int]]], int, Omissions]:
    """Return the values found, the highest expiry timestamp among the absent keys or 0, and their deletes."""
    reply = one_of(connection.call(KeyValue, "getMany", request), "values", "missing")
    if isinstance(reply, ttypes.MissingReply):
        raise missing_of(connection, reply)
    lookups = reply.lookups
    if not isinstance(lookups, list) or len(lookups) != len(request.keys):
        raise malformed("the number of results differs from the number of keys")
    found = {}
    for key, lookup in zip(request.keys, lookups):
        one = one_of(lookup, "found", "absent")
        if not isinstance(one, ttypes.AbsentReply):
            found[key] = _found(one)
    return found, time_of(reply.expired or 0), omissions_of(reply)


class _Absent(NamedTuple):
    #: The expiry timestamp of the key, or 0 if it did not expire.
    expired: int
    basis: Mapping[Origin, int]


def _read(
    connection: Connection, request: ttypes.GetRequest
) -> Union[tuple[bytes, Stamp, Dict[Origin, int]], _Absent]:
    reply = one_of(connection.call(KeyValue, "get", request), "found", "absent", "missing")
    if isinstance(reply, ttypes.MissingReply):
        raise missing_of(connection, reply)
    if isinstance(reply, ttypes.AbsentReply):
        return _Absent(time_of(reply.expired or 0), times_of(reply.basis or []))
    return _found(reply)


def _found(reply: ttypes.FoundReply) -> tuple[bytes, Stamp, Dict[Origin, int]]:
    if not isinstance(reply.value, bytes):
        raise malformed("a value is missing")
    return reply.value, stamp_of(reply.stamp), times_of(reply.basis or [])


def _accepted(connection: Connection, method: str, request: Any) -> Stamp:
    reply = one_of(connection.call(KeyValue, method, request), "accepted", "missing")
    if isinstance(reply, ttypes.MissingReply):
        raise missing_of(connection, reply)
    return stamp_of(reply)
