"""A session over one or several replicas."""

from __future__ import annotations

import threading
import time
import uuid
from typing import Any, Callable, Dict, Iterable, Iterator, List, Mapping, Optional, Sequence, Type, TypeVar, Union
from types import TracebackType

from ._generated.barista import KeyValue
from ._generated.barista import ttypes
from .checks import check_batch, check_id, check_key
from .connection import Connection, Endpoint
from .errors import REFUSALS, TRY_NEXT, BaristaError, MissingError, UnreachableError
from .guarantees import DEFAULT_GUARANTEES, SessionState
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
from .replies import malformed, missing_of, one_of, stamp_of, time_of, times_of, vector_of
from .tls import Tls
from .watch import SLICE, Watch, position_of
from .writes import Operation, Origin, Stamp, Write

_Answer = TypeVar("_Answer")

#: For so many seconds a write is sent on to the next replica: later the first one may have forgotten that it has it.
_RETRY_WINDOW = 600.0


def connect(
    *endpoints: Union[str, Endpoint],
    guarantees: Iterable[str] = DEFAULT_GUARANTEES,
    timeout: float = 5.0,
    client: Optional[str] = None,
    tls: Optional[Tls] = None,
) -> Session:
    """Begin a session over the replicas at these endpoints (``"host:port"``), which are asked in this order.

    ``guarantees`` is any of ``GUARANTEES``. ``timeout`` is how many seconds one replica may be silent. ``client`` is
    the client's id, by default a random one. Give one only if no session wrote under it before: a client that has lost
    its counter must take a new id. ``tls`` has the certificates for replicas that speak TLS.

    Nothing is sent yet. The session connects with a replica at the first call that needs it.
    """
    return Session(endpoints, guarantees=guarantees, timeout=timeout, client=client, tls=tls)


class Session:
    """A client's view of the store, with the guarantees that it asked for.

    It asks its replicas in order, and takes the first answer that meets the session. It raises ``MissingError``
    (ERR_DEP) if some answered and none could serve it, ``UnreachableError`` (ERR_CONN) if none answered, and else
    ``BaristaError`` with a code of docs/reference/errors.md. Threads may share a session: calls go one after the other.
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
        self._lock = threading.Lock()
        self._closed = False

    @property
    def client(self) -> str:
        """The client's id."""
        return self._state.client

    def roam(self, *endpoints: Union[str, Endpoint]) -> None:
        """Ask these replicas from now on, in this order. They must hold everything that the session has seen."""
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
            if isinstance(found, int):
                self._state.missed(found)
                return None
            value, stamp, basis = found
            self._state.found(key, stamp, basis)
            return value

    def put(self, key: str, value: Union[bytes, bytearray, memoryview], *, ttl_ms: Optional[int] = None) -> Stamp:
        """Set the key to a value. The replica that the stamp names has the write, on disk if it has a data directory.

        With ``ttl_ms`` the value stays for so many milliseconds, up to ten years, and ends at all replicas together.
        """
        return self._write(key, Operation.put(value, ttl_ms=ttl_ms))

    def delete(self, key: str) -> Stamp:
        """Make the key absent. Deleting an absent key is a write like any other."""
        return self._write(key, Operation.delete())

    # What follows reads the value that stands where the write has its place in the order of all writes. Each counts once; where
    # it cannot it takes no effect, and is accepted all the same.

    def increment(self, key: str, by: int = 1) -> Stamp:
        """Add to a number, which is stored as decimal digits. An absent key counts as 0."""
        return self._write(key, Operation.increment(by))

    def append(self, key: str, value: Union[bytes, bytearray, memoryview]) -> Stamp:
        """Put bytes after those of the value."""
        return self._write(key, Operation.append(value))

    def add_to_set(self, key: str, member: str) -> Stamp:
        """Add a member to a set, which is stored as a JSON array of strings: ascending, each once."""
        return self._write(key, Operation.add_to_set(member))

    def remove_from_set(self, key: str, member: str) -> Stamp:
        """Remove a member from a set."""
        return self._write(key, Operation.remove_from_set(member))

    def put_if_absent(
        self, key: str, value: Union[bytes, bytearray, memoryview], *, ttl_ms: Optional[int] = None
    ) -> Stamp:
        """Set the key if it is absent, or its value has expired. The first of several such writes, in the order of all
        writes, takes effect.
        """
        return self._write(key, Operation.put_if_absent(value, ttl_ms=ttl_ms))

    def batch(self, operations: Mapping[str, Operation]) -> Stamp:
        """Write several keys as one atomic write, each with its operation. ``get_many`` shows all of it or nothing.

        A batch has 1 to 128 keys, and at most 1 MiB together; others raise ERR_BATCH.
        """
        check_batch({check_key(key): operation.operand for key, operation in operations.items()})
        with self._lock:
            return self._send(self._state.next_batch(operations))

    def get_many(self, keys: Iterable[str]) -> Dict[str, bytes]:
        """Read up to 1,024 keys in one state. The dictionary has the values by key, without absent ones.

        Raises ERR_BEHIND while each replica that answers is fetching what it missed.
        """
        asked = [check_key(key) for key in keys]
        with self._lock:
            needs = vector_of(self._state.needs_of_all(asked))
            request = ttypes.GetManyRequest(keys=asked, needs=needs, asOf=self._state.as_of)
            found, expired = self._first(lambda connection: _read_many(connection, request))
            self._state.missed(expired)
            for key, (_, stamp, basis) in found.items():
                self._state.found(key, stamp, basis)
            return {key: value for key, (value, _, _) in found.items()}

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
        """Set the key if it holds the expected value. Else a merge procedure makes one value of both.

        ``procedure`` names it, as ``"keep-both@1"``. It always decides if nothing is expected. Raises ERR_PROCEDURE if
        no replica that was reached has it. The procedure is given the other keys in ``reads``, too. That takes a
        cluster that keeps its history whole; others raise ERR_PRUNED.
        """
        operation = Operation.merge(value, procedure, expects=expects, expects_absent=expects_absent, reads=reads)
        return self._write(key, operation)

    def send(self, write: Write) -> Stamp:
        """Send a write of this session again, under its own client time, so that it takes effect once.

        Use it for a write whose call failed: ``error.write``. It holds within the cluster's retry window, ten minutes
        by default; later the write may take effect a second time.
        """
        if write.client != self.client:
            raise ValueError(f"the write is client {write.client}'s, and the session client {self.client}'s")
        with self._lock:
            return self._send(write)

    def history(self, key: str) -> Iterator[PastWrite]:
        """Iterate over the writes on the key that the replica still holds, in their order, with the fate of each.

        Folded writes come first, as one. The session counts all of them as read.
        """
        check_key(key)
        after: Optional[ttypes.AcceptStamp] = None
        while True:
            with self._lock:
                needs = vector_of(self._state.needs_of(key))
                request = ttypes.HistoryRequest(key=key, after=after, writesMax=HISTORY_WRITES, needs=needs)
                page, after = self._first(lambda connection: read_history(connection, request))
                if page:
                    self._state.found(key, page[-1].stamp, newest(page))
            yield from page
            if after is None:
                return

    def restore(self, key: str, stamp: Stamp) -> Stamp:
        """Make a lost write on the key again. ``history`` and ``conflicts`` tell its stamp.

        A write that set a value becomes a put, without its condition. A JSON merge patch is applied again. Any other
        change is made again, unless it still counts (ERR_OPTION). Raises ERR_GONE if the replica no longer has the
        write, and ``MissingError`` if no replica that answers has it yet.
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
            # It is to stand after what it lost to, wherever it is accepted.
            by = loser.write.fate.by
            for shown in [stamp] if by is None else [stamp, by]:
                self._state.found(key, shown, {shown.origin: shown.accept_time})
            return self._send(self._state.next_write(key, operation))

    def conflicts(self, prefix: str = "") -> Iterator[Conflict]:
        """Iterate over the writes that lost to others, on keys that begin with ``prefix``.

        The session counts them as read.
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
        """Iterate over changes to keys that begin with ``prefix``, as they come, each once.

        It begins with changes from now on; with ``start``, with all keys that are there; or at the ``cursor`` of a
        watch of that prefix, here or at another replica. It has begun when this returns. Raises ERR_FOLDED, here or
        later, if it goes on so late that deletes can no longer be told. The session counts all changes as read.
        """
        if prefix:
            check_key(prefix)
        position = position_of(prefix, cursor, start)
        with self._lock:
            if self._closed:
                raise BaristaError("ERR_CLOSED", "the session was closed")
            connections = [Connection(other.endpoint, self._timeout + SLICE, self._tls) for other in self._connections]
            needs = vector_of(self._state.needs_under(prefix))
        return Watch(connections, prefix, position, needs, self._saw)

    def _saw(self, key: str, stamp: Stamp, basis: Mapping[Origin, int]) -> None:
        with self._lock:
            self._state.found(key, stamp, basis)

    def close(self) -> None:
        """End the connections. Later calls raise ERR_CLOSED."""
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
            stamp = self._first(lambda connection: _accepted(connection, method, request), _RETRY_WINDOW)
        except BaristaError as error:
            error.write = write
            raise
        for key, operation in write.operations.items():
            self._state.wrote(key, stamp, operation.is_blind)
            self._state.rests_on(key, operation.reads)
        return stamp

    def _first(self, ask: Callable[[Connection], _Answer], window: float = float("inf")) -> _Answer:
        """The first answer that meets the session. After a call that may have been served none is asked beyond the window, in seconds."""
        if self._closed:
            raise BaristaError("ERR_CLOSED", "the session was closed")
        lacking: Optional[MissingError] = None
        refusal: Optional[BaristaError] = None
        last: Optional[BaristaError] = None
        # The monotonic clock stands still while the machine sleeps, and the wall clock may be set back.
        begun, wall = time.monotonic(), time.time()
        for connection in self._connections:
            if last is not None and max(time.monotonic() - begun, time.time() - wall) >= window:
                break
            try:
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
        assert last is not None, "there is an endpoint, and it gave no answer"
        raise UnreachableError(f"no replica could be reached: {last.message}") from last


# Of each kind: its struct, and the field of that.
_OPERATIONS: Mapping[str, tuple[Any, Optional[str]]] = {
    "put": (ttypes.PutOperation, "value"),
    "remove": (ttypes.DeleteOperation, None),
    "increment": (ttypes.IncrementOperation, "by"),
    "append": (ttypes.AppendOperation, "bytes"),
    "setAdd": (ttypes.SetAddOperation, "member"),
    "setRemove": (ttypes.SetRemoveOperation, "member"),
    "putIfAbsent": (ttypes.PutIfAbsentOperation, "value"),
}


# Of each kind that carries more: its struct, whose fields are the operand.
_OF_FIELDS: Mapping[str, Any] = {
    "merge": ttypes.MergeOperation,
    "putFor": ttypes.PutForOperation,
    "putIfAbsentFor": ttypes.PutIfAbsentForOperation,
}


def _request(write: Write, common: Mapping[str, Any]) -> tuple[str, Any]:
    """The method that makes the write, and what it takes."""
    if write.is_batch:
        parts = [ttypes.BatchPart(key=key, operation=_union(operation)) for key, operation in write.operations.items()]
        return "batch", ttypes.BatchRequest(parts=parts, **common)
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
) -> tuple[Dict[str, tuple[bytes, Stamp, Dict[Origin, int]]], int]:
    """What was found, and the highest accept time at which something of the rest expired, or 0."""
    reply = one_of(connection.call(KeyValue, "getMany", request), "values", "missing")
    if isinstance(reply, ttypes.MissingReply):
        raise missing_of(connection, reply)
    lookups = reply.lookups
    if not isinstance(lookups, list) or len(lookups) != len(request.keys):
        raise malformed("there is not one answer for each key")
    found = {}
    for key, lookup in zip(request.keys, lookups):
        one = one_of(lookup, "found", "absent")
        if not isinstance(one, ttypes.AbsentReply):
            found[key] = _found(one)
    return found, time_of(reply.expired or 0)


def _read(
    connection: Connection, request: ttypes.GetRequest
) -> Union[tuple[bytes, Stamp, Dict[Origin, int]], int]:
    """What was found; or the accept time at which that expired, 0 if there was nothing."""
    reply = one_of(connection.call(KeyValue, "get", request), "found", "absent", "missing")
    if isinstance(reply, ttypes.MissingReply):
        raise missing_of(connection, reply)
    if isinstance(reply, ttypes.AbsentReply):
        return time_of(reply.expired or 0)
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
