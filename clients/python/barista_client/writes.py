"""Public types for writes."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, List, Mapping, NamedTuple, Optional, Sequence, Union

from .checks import Operand, check_key, check_member, check_number, check_ttl, check_value
from .stamps import Origin, Stamp

__all__ = ["Operation", "Origin", "Stamp", "Write"]


class Operation(NamedTuple):
    """The change that a write makes to its key. See docs/reference/guarantees.md."""

    #: The field name in the ``Operation`` union of barista.thrift, such as "put", "remove" or "increment".
    kind: str
    #: The value, number or set member; a mapping of fields for a merge or a put with a TTL; None for "remove".
    operand: Operand

    @classmethod
    def put(cls, value: Union[bytes, bytearray, memoryview], *, ttl_ms: Optional[int] = None) -> Operation:
        """The operation of ``Session.put``."""
        return cls("put", check_value(value)) if ttl_ms is None else cls("putFor", _lasting(value, ttl_ms))

    @classmethod
    def delete(cls) -> Operation:
        return cls("remove", None)

    @classmethod
    def increment(cls, by: int = 1) -> Operation:
        return cls("increment", check_number(by))

    @classmethod
    def append(cls, value: Union[bytes, bytearray, memoryview]) -> Operation:
        return cls("append", check_value(value))

    @classmethod
    def add_to_set(cls, member: str) -> Operation:
        return cls("setAdd", check_member(member))

    @classmethod
    def remove_from_set(cls, member: str) -> Operation:
        return cls("setRemove", check_member(member))

    @classmethod
    def put_if_absent(cls, value: Union[bytes, bytearray, memoryview], *, ttl_ms: Optional[int] = None) -> Operation:
        if ttl_ms is None:
            return cls("putIfAbsent", check_value(value))
        return cls("putIfAbsentFor", _lasting(value, ttl_ms))

    @classmethod
    def merge(
        cls,
        value: Union[bytes, bytearray, memoryview],
        procedure: str,
        *,
        expects: Union[bytes, bytearray, memoryview, None] = None,
        expects_absent: bool = False,
        reads: Sequence[str] = (),
    ) -> Operation:
        """The operation of ``Session.merge``."""
        if expects is not None and expects_absent:
            raise ValueError("pass either expects or expects_absent, not both")
        if not isinstance(procedure, str):
            raise TypeError(f"the name of a merge procedure must be str, not {type(procedure).__name__}")
        operand = {
            "procedure": procedure,
            "value": check_value(value),
            "expected": None if expects is None else check_value(expects),
            "expectsAbsent": True if expects_absent else None,
            "reads": [check_key(key) for key in reads] or None,
        }
        return cls("merge", operand)

    @property
    def is_blind(self) -> bool:
        """True if the result does not depend on the previous value."""
        return self.kind in ("put", "putFor", "remove")

    @property
    def reads(self) -> Sequence[str]:
        """The other keys that the operation reads."""
        return (isinstance(self.operand, Mapping) and self.operand.get("reads")) or ()


def _lasting(value: Union[bytes, bytearray, memoryview], ttl_ms: int) -> Mapping[str, Any]:
    return {"value": check_value(value), "ttlMs": check_ttl(ttl_ms)}


@dataclass(frozen=True)
class Write:
    """A write request. The client ID and the sequence number (``client_time``) identify it across retries."""

    client: str
    client_time: int
    #: The operation for each key. Only a batch has more than one.
    operations: Mapping[str, Operation]
    is_batch: bool
    #: The highest timestamp that the session had read or written. The write gets a later one.
    after: int
    #: The writes that a replica must have before it accepts this one.
    needs: Mapping[Origin, int]
    #: The value that each checked key must have; None if it must be absent.
    checks: Mapping[str, Optional[bytes]] = field(default_factory=dict)
    #: The endpoint that may have accepted a batch with checks. Retries go only there.
    in_doubt_at: List[str] = field(default_factory=list, compare=False)
