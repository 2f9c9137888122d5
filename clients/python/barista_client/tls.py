"""TLS configuration."""

from __future__ import annotations

import os
import socket
import ssl
from typing import Optional

from .errors import BaristaError


class Tls:
    """The certificates of a client: ``connect(..., tls=Tls("certs/ca.crt", "certs/user-alice.crt"))``.

    ``ca`` is the certificate authority (CA) that must have signed each replica's certificate. ``cert`` identifies the
    client. ``key`` is its private key, by default in NAME.key beside the certificate or in the same file. ``token``,
    as printed by ``barista user add``, can replace the certificate. Raises ``BaristaError`` (ERR_OPTION) for an
    unusable file.
    """

    def __init__(
        self, ca: str, cert: Optional[str] = None, key: Optional[str] = None, token: Optional[str] = None
    ) -> None:
        self.token = token
        self._context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._context.minimum_version = ssl.TLSVersion.TLSv1_3
        # Certificates name replicas instead of hosts, because addresses can change.
        self._context.check_hostname = False
        file = ca
        try:
            self._context.load_verify_locations(ca)
            if cert is not None:
                file = cert
                beside = os.path.splitext(cert)[0] + ".key"
                self._context.load_cert_chain(cert, key or (beside if os.path.exists(beside) else None))
        except (OSError, ValueError) as error:
            raise BaristaError("ERR_OPTION", f"{file} cannot be used as a certificate: {error}") from error

    def secured(self, handle: socket.socket, where: str) -> ssl.SSLSocket:
        """Perform the TLS handshake, and verify that the peer has a replica certificate from the CA."""
        try:
            secure = self._context.wrap_socket(handle)
        except ssl.SSLCertVerificationError as error:
            raise BaristaError("ERR_TLS", f"the certificate of {where} was rejected: {error.verify_message}") from error
        except ssl.SSLError as error:
            if error.reason == "WRONG_VERSION_NUMBER":
                raise BaristaError("ERR_TLS", f"{where} does not use TLS") from error
            raise BaristaError("ERR_TLS", f"the TLS handshake with {where} failed: {error}") from error
        names = [name for part in (secure.getpeercert() or {}).get("subject", ()) for name in part]
        if ("organizationalUnitName", "replica") in names:
            return secure
        secure.close()
        raise BaristaError("ERR_TLS", f"{where} did not present a replica certificate: {dict(names)}")  # type: ignore[arg-type]
