"""Tracks the writes that a replica must have to serve a session (Terry et al., PDIS 1994)."""

from __future__ import annotations

from dataclasses import replace
from types import MappingProxyType
from typing import Callable, Dict, FrozenSet, Iterable, Mapping, NamedTuple, Optional, Tuple

from .writes import Operation, Origin, Stamp, Write

READ_YOUR_WRITES = "read-your-writes"
MONOTONIC_READS = "monotonic-reads"
WRITES_FOLLOW_READS = "writes-follow-reads"
MONOTONIC_WRITES = "monotonic-writes"

#: All four guarantees, which together give causal consistency across keys.
GUARANTEES: Tuple[str, ...] = (READ_YOUR_WRITES, MONOTONIC_READS, WRITES_FOLLOW_READS, MONOTONIC_WRITES)

DEFAULT_GUARANTEES: Tuple[str, ...] = (READ_YOUR_WRITES, MONOTONIC_READS)


class Omissions(NamedTuple):
    """The writes, usually deletes, because of which a reply omits keys."""

    absent: Mapping[str, Mapping[Origin, int]]
    #: Those of further keys, which may be any that the request covers.
    unnamed: Mapping[Origin, int]


class SessionState:
    """The state of a session, without I/O. The rules match src/kv/core/session.ts.

    Read guarantees are tracked per key, and write guarantees for the whole session. With all four guarantees, a read
    depends on everything that the session has read and written. With any guarantees, a write is ordered after
    everything that the session has read and written, so every log preserves the session's order.

    Dependencies ("needs") map origins to timestamps. A mapping is never modified after it is returned.
    """

    def __init__(self, client: str, guarantees: Iterable[str] = DEFAULT_GUARANTEES) -> None:
        """Raises ``ValueError`` for an unknown guarantee."""
        self.client = client
        self.guarantees: FrozenSet[str] = frozenset([guarantees] if isinstance(guarantees, str) else guarantees)
        unknown = sorted(self.guarantees.difference(GUARANTEES))
        if unknown:
            raise ValueError(f"no such guarantee: {', '.join(unknown)}; there are {', '.join(GUARANTEES)}")
        self._needs: Dict[str, Mapping[Origin, int]] = {}
        # The dependencies of every key that ``_needs`` does not name.
        self._other_needs: Mapping[Origin, int] = {}
        # The dependencies of writes: earlier reads (writes-follow-reads) and writes (monotonic-writes), if requested.
        self._write_needs: Dict[Origin, int] = {}
        self._client_time = 0
        self._highest = 0
        # The highest expiry timestamp that a replica has reported.
        self._expired = 0

    def next_write(self, key: str, operation: Operation) -> Write:
        """Create a write with the next sequence number."""
        return self._next({key: operation}, False)

    def next_batch(self, operations: Mapping[str, Operation], checks: Optional[Mapping[str, Optional[bytes]]] = None) -> Write:
        """Create a batch with the next sequence number. A check reads its key, and has the dependencies of that read."""
        write = self._next(operations, True)
        if not checks:
            return write
        return replace(write, checks=checks, needs=_together([write.needs, self.needs_of_all(checks)]))

    def _next(self, operations: Mapping[str, Operation], is_batch: bool) -> Write:
        self._client_time += 1
        needs = dict(self._write_needs)
        return Write(self.client, self._client_time, dict(operations), is_batch, self._highest, needs)

    def needs_of(self, key: str) -> Mapping[Origin, int]:
        """Return the dependencies of a read of the key."""
        if len(self.guarantees) == len(GUARANTEES):
            return dict(self._write_needs)
        return self._needs.get(key, self._other_needs)

    def needs_under(self, prefix: str) -> Mapping[Origin, int]:
        """Return the dependencies of a read of all keys with the prefix."""
        if len(self.guarantees) == len(GUARANTEES):
            return dict(self._write_needs)
        return _together([self._other_needs, *(needs for key, needs in self._needs.items() if key.startswith(prefix))])

    def needs_of_all(self, keys: Iterable[str]) -> Mapping[Origin, int]:
        """Return the dependencies of a read of all these keys."""
        return _together(self.needs_of(key) for key in keys)

    def wrote(self, key: str, stamp: Stamp, is_blind: bool = True) -> None:
        """Record an accepted write. A blind write replaces the key's dependencies, and any other adds to them."""
        self._observe(stamp, MONOTONIC_WRITES)
        if READ_YOUR_WRITES in self.guarantees:
            self._need(key, stamp, replaces=is_blind)

    def rests_on(self, key: str, others: Iterable[str]) -> None:
        """Record that the key's value depends on other keys, so that it inherits their dependencies."""
        if READ_YOUR_WRITES in self.guarantees:
            for other in others:
                for origin, time in dict(self.needs_of(other)).items():
                    self._need(key, Stamp(time, origin), replaces=False)

    def found(self, key: str, stamp: Stamp, basis: Mapping[Origin, int] = MappingProxyType({})) -> None:
        """Record a read of the value that ``stamp`` wrote.

        If several writes produced the value, ``basis`` has the last from each origin, and adds to the key's
        dependencies.
        """
        for write in [stamp, *(Stamp(time, origin) for origin, time in basis.items())]:
            self._observe(write, WRITES_FOLLOW_READS)
            if MONOTONIC_READS in self.guarantees:
                self._need(key, write, replaces=not basis)

    def absent(self, key: str, basis: Mapping[Origin, int]) -> None:
        """Record a read of an absent key. ``basis`` has the delete, and is empty if the key was never written."""
        if self._follow(basis):
            self._needs[key] = _together([self._needs.get(key, self._other_needs), basis])

    def omitted(self, omissions: Omissions, is_covered: Callable[[str], bool]) -> None:
        """Record the keys that a reply omits. ``is_covered`` is true for the keys that its request covers."""
        for key, basis in omissions.absent.items():
            self.absent(key, basis)
        if self._follow(omissions.unnamed):
            self._other_needs = _together([self._other_needs, omissions.unnamed])
            for key in filter(is_covered, self._needs):
                self._needs[key] = _together([self._needs[key], omissions.unnamed])

    def _follow(self, basis: Mapping[Origin, int]) -> bool:
        """Order later writes after the basis of an absence. Return True if later reads depend on it too."""
        for origin, time in basis.items():
            self._observe(Stamp(time, origin), WRITES_FOLLOW_READS)
        return bool(basis) and MONOTONIC_READS in self.guarantees

    @property
    def as_of(self) -> Optional[int]:
        """The timestamp that each read carries, so that a value seen as expired never reappears."""
        return self._expired if self._expired > 0 and MONOTONIC_READS in self.guarantees else None

    def missed(self, expired: int) -> None:
        """Record a read of an absent key. ``expired`` is its expiry timestamp or 0; later writes are ordered after it."""
        self._expired = max(self._expired, expired)
        self._highest = max(self._highest, expired)

    def _need(self, key: str, stamp: Stamp, replaces: bool) -> None:
        needs = {} if replaces else dict(self._needs.get(key, self._other_needs))
        needs[stamp.origin] = max(needs.get(stamp.origin, 0), stamp.accept_time)
        self._needs[key] = needs

    def _observe(self, stamp: Stamp, guarantee: str) -> None:
        self._highest = max(self._highest, stamp.accept_time)
        if guarantee in self.guarantees:
            known = self._write_needs.get(stamp.origin, 0)
            self._write_needs[stamp.origin] = max(known, stamp.accept_time)


def _together(all_needs: Iterable[Mapping[Origin, int]]) -> Mapping[Origin, int]:
    together: Dict[Origin, int] = {}
    for needs in all_needs:
        for origin, time in needs.items():
            together[origin] = max(together.get(origin, 0), time)
    return together
