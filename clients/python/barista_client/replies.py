"""Validation of replies. The generated code does not check that required fields are present."""

from __future__ import annotations

from typing import Any, Dict, Iterable, List, Mapping, Optional, Union

from ._generated.barista import ttypes
from .checks import TIME_MAX
from .connection import Connection
from .errors import BaristaError, MissingError
from .guarantees import Omissions
from .writes import Origin, Stamp


def one_of(union: Any, *fields: str) -> Any:
    """Return the only field of a union that is set."""
    given = [value for value in (getattr(union, field) for field in fields) if value is not None]
    if len(given) != 1:
        raise malformed(f"{len(given)} of {', '.join(fields)} are set; expected exactly one")
    return given[0]


def stamp_of(stamp: Optional[ttypes.AcceptStamp]) -> Stamp:
    if stamp is None:
        raise malformed("a write ID is missing")
    return Stamp(time_of(stamp.acceptTime), origin_of(stamp.origin))


def origin_of(origin: Optional[ttypes.Origin]) -> Origin:
    if origin is None or not isinstance(origin.id, str):
        raise malformed("an origin is missing")
    return Origin(origin.id, time_of(origin.incarnation))


def time_of(time: Optional[int]) -> int:
    if time is None or not 0 <= time <= TIME_MAX:
        raise malformed(f"{time} is not a valid timestamp")
    return time


def times_of(vector: Iterable[ttypes.VectorEntry]) -> Dict[Origin, int]:
    return {origin_of(entry.origin): time_of(entry.acceptTime) for entry in vector}


def omissions_of(reply: Union[ttypes.Lookups, ttypes.ScanPage, ttypes.WatchChanges]) -> Omissions:
    if any(not isinstance(absent.key, str) or absent.basis is None for absent in reply.absent or []):
        raise malformed("an absent key is incomplete")
    return Omissions({absent.key: times_of(absent.basis) for absent in reply.absent or []}, times_of(reply.unnamed or []))


def missing_of(connection: Connection, reply: ttypes.MissingReply) -> MissingError:
    if reply.missing is None:
        raise malformed("the list of missing writes is absent")
    missing = times_of(reply.missing)
    told = ", ".join(f"{origin}:{time}" for origin, time in missing.items())
    if reply.lost:
        return MissingError(f"the writes {told} were lost with a replica that was retired, replaced or reverted", missing, True)
    return MissingError(f"the replica at {connection.endpoint} has not received {told}", missing)


def malformed(what: str) -> BaristaError:
    return BaristaError("ERR_PROTOCOL", f"the reply does not match barista.thrift: {what}")


def vector_of(needs: Mapping[Origin, int]) -> Optional[List[ttypes.VectorEntry]]:
    """Convert dependencies to their wire form, or to None if there are none."""
    if not needs:
        return None
    return [
        ttypes.VectorEntry(origin=ttypes.Origin(id=origin.id, incarnation=origin.incarnation), acceptTime=time)
        for origin, time in needs.items()
    ]
