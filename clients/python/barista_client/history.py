"""The history of a key, and conflicts."""

from __future__ import annotations

from typing import Any, Dict, List, NamedTuple, Optional, Tuple, Union

from ._generated.barista import KeyValue, ttypes
from .connection import Connection
from .errors import BaristaError
from .replies import malformed, missing_of, one_of, stamp_of, times_of
from .writes import Operation, Origin, Stamp

#: The number of writes in one request.
HISTORY_WRITES = 1_024

#: The number of conflicts in one request.
CONFLICTS = 1_024

_STAGES = {ttypes.Stage.RECEIVED: "received", ttypes.Stage.ACCEPTED: "accepted", ttypes.Stage.STABLE: "stable"}
_RULES = {
    ttypes.NoEffectRule.REPEAT: "repeat",
    ttypes.NoEffectRule.OUTDATED: "outdated",
    ttypes.NoEffectRule.ANEW: "anew",
    ttypes.NoEffectRule.MET: "met",
    ttypes.NoEffectRule.INAPPLICABLE: "inapplicable",
}
_LOSSES = {ttypes.LossRule.OVERWRITTEN: "overwritten", ttypes.LossRule.INAPPLICABLE: "inapplicable"}
_CONCURRENT = {ttypes.Concurrent.YES: True, ttypes.Concurrent.NO: False, ttypes.Concurrent.UNKNOWN: None}
#: The operand field of each kind of operation, or None if it has no operand.
_CARRIED = {
    "put": "value",
    "remove": None,
    "increment": "by",
    "append": "bytes",
    "setAdd": "member",
    "setRemove": "member",
    "putIfAbsent": "value",
    "total": "value",
    "merge": "value",
    "putFor": "value",
    "putIfAbsentFor": "value",
    "totalUntil": "value",
}

_PATCHES = ("json-merge-patch@1", "json-merge-patch-existing@1")
#: The procedures that choose among whole values. The value of any other merge is only the input of its procedure.
_CHOOSING = ("first-wins@1", "keep-both@1", "highest@1", "lowest@1", "if-there@1", "unless-there@1")
#: A dismissal is a merge that changes nothing. Its value is this prefix followed by the ID of the losing write.
_DISMISSAL_PROCEDURE, _DISMISSAL = "first-wins@1", b"\0dismiss "

Operand = Union[bytes, str, int, None]


class Fate(NamedTuple):
    """The outcome of a write, given all writes on its key that the replica has."""

    #: "stands" (in effect), "expired" or "overwritten"; a reason for having no effect: "repeat", "outdated", "anew",
    #: "met" or "inapplicable"; or "unknown" if the replica does not have the merge procedure.
    what: str
    #: The write that caused the outcome, and its client. None if this write is in effect, or the key was absent.
    by: Optional[Stamp]
    client: Optional[str]


class PastWrite(NamedTuple):
    """A write in the history of a key."""

    stamp: Stamp
    client: str
    #: "put", "remove", "increment", "append", "setAdd", "setRemove", "putIfAbsent" or "merge". "total" sets the result
    #: of several writes. "putFor", "putIfAbsentFor" and "totalUntil" also have a time to live. The operand of "dismiss"
    #: is the ID of the dismissed write, as a string.
    kind: str
    operand: Operand
    fate: Fate
    #: "received", "accepted" or "stable"; "base" for the result of the compacted writes.
    stage: str
    #: The timestamp at which the value expires, or None if it does not.
    expires: Optional[int] = None


class _Conflict(NamedTuple):
    key: str
    #: The ID, client and operation of the losing write.
    stamp: Stamp
    client: str
    kind: str
    operand: Operand
    #: "overwritten" by another client's put or delete, or by a patch of the same field; "inapplicable" to the value
    #: that the winner left; or "late": it arrived after later writes were compacted, and was applied out of order.
    rule: str
    #: None only if the operation was inapplicable to a key that was never written.
    winner: Optional[Stamp]
    winning_client: Optional[str]
    #: True if the replica that accepted the later write did not have the earlier one; False if it had accepted the
    #: earlier one itself; None if unknown.
    concurrent: Optional[bool]


class Conflict(_Conflict):
    """A write that lost a conflict."""

    #: If JSON objects compete, the fields that lost, as JSON Pointers. It is not an element of the tuple, whose length
    #: programs rely on.
    fields: Optional[List[str]] = None


def read_conflicts(connection: Connection, request: ttypes.ConflictsRequest) -> ttypes.Conflicts:
    """Fetch the next page of conflicts."""
    reply = one_of(connection.call(KeyValue, "conflicts", request), "conflicts", "missing")
    if isinstance(reply, ttypes.MissingReply):
        raise missing_of(connection, reply)
    if reply.conflicts is None or reply.cursor is None or reply.more is None:
        raise malformed("the conflicts or their cursor are missing")
    return reply


def conflict_of(conflict: ttypes.Conflict) -> Conflict:
    lost, winner = conflict.lost, conflict.winner
    if lost is None or not isinstance(lost.client, str) or not isinstance(conflict.key, str):
        raise malformed("the losing write is missing")
    kind, operand = operation_of(conflict.operation)
    rule = "late" if conflict.late else _known(_LOSSES, conflict.rule)
    if conflict.concurrent not in _CONCURRENT:
        raise malformed("the field 'concurrent' is invalid")
    by = None if winner is None else stamp_of(winner.stamp)
    client = None if winner is None else winner.client
    concurrent = _CONCURRENT[conflict.concurrent]
    listed = Conflict(conflict.key, stamp_of(lost.stamp), lost.client, kind, operand, rule, by, client, concurrent)
    listed.fields = conflict.fields
    return listed


def _read_page(connection: Connection, request: ttypes.HistoryRequest) -> ttypes.HistoryPage:
    reply = one_of(connection.call(KeyValue, "history", request), "page", "missing")
    if isinstance(reply, ttypes.MissingReply):
        raise missing_of(connection, reply)
    if reply.writes is None or reply.more is None or (reply.more and not reply.writes):
        raise malformed("the fields 'writes' and 'more' are missing or inconsistent")
    return reply


def _writes_of(page: ttypes.HistoryPage) -> List[PastWrite]:
    base = [] if page.base is None else [_past(page.base, "base")]
    return base + [_past(write, _known(_STAGES, write.stage)) for write in page.writes]


def read_history(
    connection: Connection, request: ttypes.HistoryRequest
) -> Tuple[List[PastWrite], Optional[ttypes.AcceptStamp], Dict[Origin, int]]:
    """Fetch a page, with the base first. Also return the position of the next page or None, and the key's delete."""
    page = _read_page(connection, request)
    return _writes_of(page), page.writes[-1].stamp if page.more else None, times_of(page.basis or [])


class Loser(NamedTuple):
    """A write that is to be restored or dismissed."""

    write: PastWrite
    #: None unless the write is a merge.
    merge: Optional[ttypes.MergeOperation]
    is_late: bool
    #: The time to live of a put or put-if-absent; None if it has none.
    ttl_ms: Optional[int]


def read_loser(connection: Connection, request: ttypes.HistoryRequest) -> Optional[Loser]:
    """Fetch the write that the request names, or return None if the replica does not have it."""
    page = _read_page(connection, request)
    writes = _writes_of(page)
    if not page.writes:
        return Loser(writes[0], None, False, _ttl_of(page.base.operation)) if writes else None
    given = page.writes[0]
    return Loser(writes[-1], given.operation.merge, bool(given.late), _ttl_of(given.operation))


def _ttl_of(operation: ttypes.Operation) -> Optional[int]:
    return getattr(operation.putFor or operation.putIfAbsentFor, "ttlMs", None)


def restoring(loser: Loser) -> Operation:
    """Return the operation that restores the write. Raises ERR_OPTION if the write would be applied twice."""
    write = loser.write
    if write.kind == "dismiss":
        raise BaristaError("ERR_OPTION", f"{write.stamp} is a dismissal, which has no value")
    if loser.is_late:
        raise BaristaError("ERR_OPTION", f"the {write.kind} {write.stamp} arrived late, but is still in effect")
    merge = loser.merge
    if merge is not None and merge.procedure in _PATCHES:
        return Operation.merge(write.operand, merge.procedure)
    is_input = merge is not None and merge.procedure not in _CHOOSING and merge.expected is None and not merge.expectsAbsent
    if _CARRIED[write.kind] == "value" and not is_input:
        return Operation.put(write.operand, ttl_ms=loser.ttl_ms)
    if write.kind != "remove" and write.fate.what not in ("overwritten", "expired", "met", "inapplicable"):
        raise BaristaError("ERR_OPTION", f"the {write.kind} {write.stamp} is still in effect and would be applied twice")
    if merge is not None:
        return Operation.merge(write.operand, merge.procedure, reads=merge.reads or ())
    return Operation(write.kind, write.operand)


def dismissing(loser: Loser) -> Operation:
    """Return the operation that dismisses the write's conflict."""
    return Operation.merge(_DISMISSAL + str(loser.write.stamp).encode(), _DISMISSAL_PROCEDURE)


def newest(writes: List[PastWrite]) -> Dict[Origin, int]:
    """Return the latest timestamp of each origin among the writes."""
    times: Dict[Origin, int] = {}
    for write in writes:
        times[write.stamp.origin] = max(times.get(write.stamp.origin, 0), write.stamp.accept_time)
    return times


def _past(write: Any, stage: str) -> PastWrite:
    if not isinstance(write.client, str):
        raise malformed("a client is missing")
    kind, operand = operation_of(write.operation)
    expires = getattr(getattr(write.operation, kind), "expires", None)
    if kind == "merge" and write.operation.merge.procedure == _DISMISSAL_PROCEDURE and operand.startswith(_DISMISSAL):
        kind, operand = "dismiss", operand[len(_DISMISSAL) :].decode(errors="replace")
    return PastWrite(stamp_of(write.stamp), write.client, kind, operand, _fate(write.fate), stage, expires)


def operation_of(operation: Optional[ttypes.Operation]) -> Tuple[str, Operand]:
    """Return the kind and the operand of a Thrift operation."""
    if operation is None:
        raise malformed("an operation is missing")
    given = one_of(operation, *_CARRIED)
    kind = next(kind for kind in _CARRIED if getattr(operation, kind) is given)
    field = _CARRIED[kind]
    return kind, None if field is None else getattr(given, field)


_PLAIN_FATES = {ttypes.Stands: "stands", ttypes.Expired: "expired", ttypes.UnknownFate: "unknown"}


def _fate(fate: Optional[ttypes.Fate]) -> Fate:
    if fate is None:
        raise malformed("the outcome of a write is missing")
    given = one_of(fate, "stands", "overwritten", "noEffect", "unknown", "expired")
    if type(given) in _PLAIN_FATES:
        return Fate(_PLAIN_FATES[type(given)], None, None)
    what = "overwritten" if isinstance(given, ttypes.Overwritten) else _known(_RULES, given.rule)
    if given.by is None:
        return Fate(what, None, None)
    return Fate(what, stamp_of(given.by.stamp), given.by.client)


def _known(names: Dict[int, str], number: Optional[int]) -> str:
    if number not in names:
        raise malformed(f"unknown enum value {number}")
    return names[number]
