"""Client-side validation of IDs, keys and values. The rules match src/base/checks.ts."""

from __future__ import annotations

import unicodedata
from typing import Any, Mapping, Optional, Union

from .errors import BaristaError

ID_BYTES_MAX = 256
KEY_BYTES_MAX = 4 * 1024
VALUE_BYTES_MAX = 1024 * 1024
MEMBER_BYTES_MAX = 4 * 1024
BATCH_PARTS_MAX = 128
BATCH_BYTES_MAX = 1024 * 1024
#: The largest integer that every client language represents exactly.
TIME_MAX = 2**53 - 1
#: Ten years, in milliseconds.
TTL_MS_MAX = 10 * 365 * 24 * 60 * 60 * 1_000


#: The argument of an operation.
Operand = Union[bytes, int, str, None, Mapping[str, Any]]


def check_id(text: str) -> str:
    """Return the ID, or raise ERR_INVALID_ID."""
    wrong = _wrong_text(text, ID_BYTES_MAX)
    if wrong is None and any(unicodedata.category(character) == "Cc" for character in text):
        wrong = "contains a control character"
    if wrong is not None:
        raise BaristaError("ERR_INVALID_ID", f"the ID {wrong}")
    return text


def check_key(key: str) -> str:
    """Return the key, or raise ERR_INVALID_KEY."""
    wrong = _wrong_text(key, KEY_BYTES_MAX)
    if wrong is not None:
        raise BaristaError("ERR_INVALID_KEY", f"the key {wrong}")
    return key


def check_value(value: Union[bytes, bytearray, memoryview]) -> bytes:
    """Return a copy of the value's bytes, or raise ERR_INVALID_VALUE."""
    if not isinstance(value, (bytes, bytearray, memoryview)):
        raise BaristaError("ERR_INVALID_VALUE", f"the value must be bytes, not {type(value).__name__}: encode it")
    size = memoryview(value).nbytes
    if size > VALUE_BYTES_MAX:
        raise BaristaError("ERR_INVALID_VALUE", f"the value has {size} bytes; the limit is {VALUE_BYTES_MAX}")
    return bytes(value)


def check_member(member: str) -> str:
    """Return the set member, which may be empty, or raise ERR_INVALID_VALUE."""
    wrong = None if member == "" else _wrong_text(member, MEMBER_BYTES_MAX)
    if wrong is not None:
        raise BaristaError("ERR_INVALID_VALUE", f"the member {wrong}")
    return member


def check_number(number: int) -> int:
    """Return the number, or raise ERR_INVALID_VALUE."""
    if not isinstance(number, int) or isinstance(number, bool) or not -TIME_MAX <= number <= TIME_MAX:
        raise BaristaError("ERR_INVALID_VALUE", f"{number!r} is not an integer from -(2^53 - 1) to 2^53 - 1")
    return number


def check_ttl(ms: int) -> int:
    """Return the time to live, or raise ERR_INVALID_VALUE."""
    if not isinstance(ms, int) or isinstance(ms, bool) or not 1 <= ms <= TTL_MS_MAX:
        raise BaristaError("ERR_INVALID_VALUE", f"ttl_ms must be an integer from 1 to {TTL_MS_MAX}, not {ms!r}")
    return ms


def check_batch(operands: Mapping[str, Operand]) -> None:
    """Raise ERR_BATCH if the batch is empty or too large. The caller validates each key and operand."""
    if not 1 <= len(operands) <= BATCH_PARTS_MAX:
        raise BaristaError("ERR_BATCH", f"a batch must have 1 to {BATCH_PARTS_MAX} writes, not {len(operands)}")
    size = sum(len(key.encode("utf-8")) + _size_of(operand) for key, operand in operands.items())
    if size > BATCH_BYTES_MAX:
        message = f"the keys and operations of a batch have {size} bytes; the limit is {BATCH_BYTES_MAX}"
        raise BaristaError("ERR_BATCH", message)


def _size_of(operand: Operand) -> int:
    if operand is None or operand is True:
        return 0
    if isinstance(operand, Mapping):
        return sum(_size_of(part) for part in operand.values())
    return len(operand) if isinstance(operand, bytes) else len(str(operand).encode("utf-8"))


def _wrong_text(text: str, bytes_max: int) -> Optional[str]:
    if not isinstance(text, str):
        return f"must be str, not {type(text).__name__}"
    if text == "":
        return "is empty"
    try:
        size = len(text.encode("utf-8"))
    except UnicodeEncodeError:
        return "contains a lone surrogate, which UTF-8 cannot encode"
    return f"has {size} bytes; the limit is {bytes_max}" if size > bytes_max else None
