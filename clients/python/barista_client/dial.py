"""Opens a TCP connection to a host that may have several addresses."""

from __future__ import annotations

import os
import selectors
import socket
import time
from typing import Any, Tuple

#: The seconds for which one address is tried alone before the next one is tried too.
_NEXT_ADDRESS = 0.25


def dial(host: str, port: int, timeout: float) -> socket.socket:
    """Connects to whichever address responds first (Happy Eyeballs). Raises `socket.timeout`, or the last `OSError`.

    `socket.create_connection` would spend the whole timeout on an address that does not respond.
    """
    deadline = time.monotonic() + timeout
    waiting = list(socket.getaddrinfo(host, port, type=socket.SOCK_STREAM))
    failure = OSError(f"{host} has no address")
    with selectors.DefaultSelector() as attempts:
        try:
            while waiting or attempts.get_map():
                if waiting:
                    try:
                        attempts.register(_begin(waiting.pop(0)), selectors.EVENT_WRITE)
                    except OSError as error:
                        failure = error
                        continue
                left = deadline - time.monotonic()
                if left <= 0:
                    raise socket.timeout("timed out")
                for key, _ in attempts.select(min(left, _NEXT_ADDRESS) if waiting else left):
                    handle: Any = attempts.unregister(key.fileobj).fileobj
                    code = handle.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
                    if code == 0:
                        handle.settimeout(max(deadline - time.monotonic(), 0.001))
                        return handle
                    handle.close()
                    failure = OSError(code, os.strerror(code))
            raise failure
        finally:
            for key in list(attempts.get_map().values()):
                loser: Any = key.fileobj
                loser.close()


def _begin(found: Tuple[Any, ...]) -> socket.socket:
    family, kind, protocol, _, address = found
    handle = socket.socket(family, kind, protocol)
    try:
        handle.setblocking(False)
        handle.connect(address)
    except BlockingIOError:
        pass
    except OSError:
        handle.close()
        raise
    return handle
