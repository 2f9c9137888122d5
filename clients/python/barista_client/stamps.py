"""Public types for the IDs of writes."""

from __future__ import annotations

from typing import NamedTuple


class Origin(NamedTuple):
    """A replica ID and the incarnation of its data directory."""

    id: str
    #: Starts at 1, and never repeats for the same ID.
    incarnation: int

    def __str__(self) -> str:
        return f"{self.id}#{self.incarnation}"


class Stamp(NamedTuple):
    """A write ID. Writes are ordered by timestamp, and then by origin according to the cluster's tie-break rule."""

    #: The timestamp from the origin's clock; strictly increasing for each origin.
    accept_time: int
    origin: Origin

    def __str__(self) -> str:
        return f"{self.accept_time}@{self.origin}"
