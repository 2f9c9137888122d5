"""A Thrift connection to one replica: framed transport, binary protocol, and services multiplexed by name."""

from __future__ import annotations

import re
import socket
import ssl
import time
from typing import Any, Callable, NamedTuple, Optional, Tuple

from thrift.protocol.TBinaryProtocol import TBinaryProtocol
from thrift.protocol.TMultiplexedProtocol import TMultiplexedProtocol
from thrift.protocol.TProtocol import TProtocolException
from thrift.Thrift import TApplicationException, TMessageType, TType
from thrift.transport.TTransport import TFramedTransport, TTransportBase, TTransportException

from ._generated.barista import KeyValue
from ._generated.barista.ttypes import AuthenticateRequest, Failure
from .advice import ADVICE
from .dial import dial
from .errors import BaristaError, UnreachableError
from .tls import Tls

#: The maximum size of a frame, without its length prefix.
FRAME_BYTES_MAX = 16 * 1024 * 1024
#: The maximum number of elements in a list.
LIST_SIZE_MAX = 65_536
#: The number of bytes that extends a call's deadline, so that a peer that trickles data still times out.
_PROGRESS = 1024
#: The number of bytes in one socket write.
_PIECE = 64 * 1024
#: A message header flag that requests progress notices while the frame arrives (docs/internals/protocol/replication.md).
_TELLS_ARRIVAL = 0x100


class Endpoint(NamedTuple):
    """The address of a replica."""

    host: str
    port: int

    @classmethod
    def parse(cls, text: str) -> Endpoint:
        """Parse HOST:PORT, with an IPv6 address in brackets. Raises ``ValueError`` if the text is invalid."""
        match = re.fullmatch(r"(?:\[([^\[\]]+)\]|([^:\[\]\s]+)):([0-9]{1,5})", text)
        if match is None:
            raise ValueError(f"{text!r} is not an address: expected HOST:PORT")
        port = int(match.group(3))
        if not 1 <= port <= 65535:
            raise ValueError(f"{text!r} is not an address: the port must be from 1 to 65535")
        return cls(match.group(1) or match.group(2), port)

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


class Connection:
    """A TCP connection to one replica.

    It connects on the first call, and reconnects on the next call after a failure. Calls are sequential, and the class
    is not thread-safe. A call whose connection fails may have taken effect.
    """

    def __init__(self, endpoint: Endpoint, timeout: float, tls: Optional[Tls] = None) -> None:
        """``timeout`` limits the seconds without progress, so a large transfer can take as long as the link needs.

        ``tls`` holds the certificates for a replica that uses TLS.
        """
        if not timeout > 0:
            raise ValueError(f"the timeout must be a positive number of seconds, not {timeout!r}")
        self.endpoint = endpoint
        self.timeout = timeout
        self.tls = tls
        #: The number of requests that may have reached the replica.
        self.sent = 0
        self._socket = _DeadlineSocket(endpoint, tls)

    def call(self, service: Any, method: str, request: Any) -> Any:
        """Call a method of a generated service module, such as ``KeyValue`` or ``Admin``, and return its reply.

        Raises ``BaristaError`` with the replica's error, or with ERR_CONN, ERR_TIMEOUT, ERR_PROTOCOL or
        ERR_FRAME_TOO_LARGE. If no valid reply arrives, the next call reconnects.
        """
        name = service.__name__.rsplit(".", 1)[-1]
        keep = False
        try:
            is_new = self._socket.begin(self.timeout)
            # The accelerated protocol skips unknown fields by unbounded recursion in C, which a peer could overflow.
            frames = TFramedTransport(self._socket)
            protocol = _Protocol(frames, self._socket)
            if is_new and self.tls is not None and self.tls.token is not None:
                self._authenticate(protocol, self.tls.token)
            client = service.Client(TMultiplexedProtocol(protocol, name))
            self.sent += 1
            getattr(client, f"send_{method}")(request)
            reply = self._received(getattr(client, f"recv_{method}"))
            keep = True
            return reply
        except Failure as failure:
            keep = True
            raise _told(failure) from None
        except TApplicationException as exception:
            raise _refused(exception) from exception
        except TTransportException as exception:
            raise self._lost(exception, f"{name}:{method}") from exception
        finally:
            if not keep:
                self._socket.close()

    def close(self) -> None:
        """Close the connection. Idempotent; the next call reconnects."""
        self._socket.close()

    def interrupt(self) -> None:
        """Close the connection, and abort a call that another thread has in flight."""
        self._socket.interrupt()

    def _authenticate(self, protocol: TBinaryProtocol, token: str) -> None:
        """Authenticate the connection. All later calls run as the token's user."""
        client = KeyValue.Client(TMultiplexedProtocol(protocol, "KeyValue"))
        try:
            client.send_authenticate(AuthenticateRequest(token=token))
            self._received(client.recv_authenticate)
        except Failure:
            self._socket.close()
            raise

    def _received(self, receive: Callable[[], Any]) -> Any:
        try:
            return receive()
        except (TProtocolException, EOFError, ValueError, TypeError, AttributeError, RecursionError) as exception:
            # Thrift's reader raises any of these for malformed bytes.
            raise BaristaError("ERR_PROTOCOL", f"{self.endpoint} sent an invalid reply: {exception}") from exception

    def _lost(self, exception: TTransportException, method: str) -> BaristaError:
        if exception.type == TTransportException.TIMED_OUT:
            return BaristaError("ERR_TIMEOUT", f"{self.endpoint} did not answer {method} within {self.timeout:g} s")
        if exception.type in (TTransportException.SIZE_LIMIT, TTransportException.NEGATIVE_SIZE):
            return BaristaError("ERR_PROTOCOL", f"{self.endpoint} sent an invalid reply: {exception.message}")
        return UnreachableError(f"{self.endpoint}: {exception.message}")


def _told(failure: Failure) -> BaristaError:
    texts = (failure.code, failure.message, failure.advice)
    if not all(isinstance(text, str) for text in texts):
        return BaristaError("ERR_PROTOCOL", "the replica sent an error with a missing field")
    return BaristaError(*texts)


def _refused(exception: TApplicationException) -> BaristaError:
    """Convert an error from before method dispatch: a Thrift exception whose message starts with a Barista code."""
    text = exception.message or f"a Thrift exception of type {exception.type}"
    match = re.fullmatch(r"(ERR_\w+): (.*)", text, re.DOTALL)
    if match is not None and match.group(1) in ADVICE:
        return BaristaError(match.group(1), match.group(2))
    if exception.type == TApplicationException.UNKNOWN_METHOD:
        return BaristaError("ERR_UNKNOWN_METHOD", text)
    return BaristaError("ERR_PROTOCOL", text)


class _Protocol(TBinaryProtocol):  # type: ignore[misc]
    """Requests progress notices, and extends the deadline for each one."""

    def __init__(self, frames: TTransportBase, handle: _DeadlineSocket) -> None:
        super().__init__(frames, strictRead=True, container_length_limit=LIST_SIZE_MAX)
        self._handle = handle

    def writeMessageBegin(self, name: str, type: int, seqid: int) -> None:
        super().writeMessageBegin(name, type | _TELLS_ARRIVAL, seqid)

    def readMessageBegin(self) -> Tuple[Any, int, int]:
        while True:
            begun: Tuple[Any, int, int] = super().readMessageBegin()
            if begun[1] != TMessageType.ONEWAY:
                return begun
            self.skip(TType.STRUCT)
            self._handle.told()


class _DeadlineSocket(TTransportBase):  # type: ignore[misc]
    """A socket that limits each call to one frame and to a deadline, which progress extends."""

    def __init__(self, endpoint: Endpoint, tls: Optional[Tls]) -> None:
        self._endpoint = endpoint
        self._tls = tls
        self._handle: Optional[socket.socket] = None
        self._deadline = 0.0
        self._timeout = 0.0
        self._readable = 0
        self._moved = 0

    def begin(self, timeout: float) -> bool:
        """Start a call, and reconnect unless the connection is open and has no unread data.

        Returns True if it made a new connection.
        """
        self._timeout = timeout
        self._deadline = time.monotonic() + timeout
        self._readable = 4 + FRAME_BYTES_MAX
        self._moved = 0
        if not self.is_quiet:
            self.close()
        if self._handle is not None:
            return False
        self._handle = self._open()
        return True

    @property
    def is_quiet(self) -> bool:
        """True if the connection is open and has no unread data."""
        if self._handle is None:
            return False
        self._handle.settimeout(0)
        try:
            # TLS cannot peek. Consuming a byte is safe, because a connection with unread data is discarded.
            self._handle.recv(1, 0 if self._tls else socket.MSG_PEEK)
        except (BlockingIOError, ssl.SSLWantReadError):
            return True
        except OSError:
            pass
        return False

    def isOpen(self) -> bool:
        return self._handle is not None

    def close(self) -> None:
        handle, self._handle = self._handle, None
        if handle is not None:
            handle.close()

    def interrupt(self) -> None:
        handle = self._handle
        if handle is not None:
            try:
                handle.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass  # The connection is already closed.
        self.close()

    def read(self, size: int) -> bytes:
        if size > self._readable:
            what = f"{self._endpoint} sent a frame of {size} bytes; the limit is {FRAME_BYTES_MAX}"
            raise BaristaError("ERR_FRAME_TOO_LARGE", what)
        chunk: bytes = self._tried("recv", size)
        if not chunk:
            raise TTransportException(TTransportException.END_OF_FILE, "the replica closed the connection")
        self._readable -= len(chunk)
        self._progressed(len(chunk))
        return chunk

    def write(self, data: bytes) -> None:
        for at in range(0, len(data), _PIECE):
            piece = data[at : at + _PIECE]
            self._tried("sendall", piece)
            self._progressed(len(piece))

    def told(self) -> None:
        """Record a progress notice: the replica is still receiving the request."""
        self._readable = 4 + FRAME_BYTES_MAX
        self._progressed(_PROGRESS)

    def _progressed(self, size: int) -> None:
        self._moved += size
        if self._moved >= _PROGRESS:
            self._moved = 0
            self._deadline = time.monotonic() + self._timeout

    def flush(self) -> None:
        pass

    def _tried(self, what: str, argument: Any) -> Any:
        handle = self._handle
        if handle is None:
            raise TTransportException(TTransportException.NOT_OPEN, "the connection was closed")
        try:
            handle.settimeout(self._left())
            return getattr(handle, what)(argument)
        except socket.timeout as error:
            raise _timed_out() from error
        except OSError as error:
            raise TTransportException(TTransportException.UNKNOWN, f"the connection was lost: {error}") from error

    def _open(self) -> socket.socket:
        try:
            handle = dial(self._endpoint.host, self._endpoint.port, self._left())
            handle.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return handle if self._tls is None else self._tls.secured(handle, str(self._endpoint))
        except socket.timeout as error:
            raise _timed_out() from error
        except (OSError, UnicodeError) as error:
            raise TTransportException(TTransportException.NOT_OPEN, f"cannot connect: {error}") from error

    def _left(self) -> float:
        left = self._deadline - time.monotonic()
        if left <= 0:
            raise _timed_out()
        return left


def _timed_out() -> TTransportException:
    return TTransportException(TTransportException.TIMED_OUT, "timed out")
