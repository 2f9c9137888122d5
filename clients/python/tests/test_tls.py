"""A replica that speaks TLS, with the certificates in the folder BARISTA_CERTS."""

from __future__ import annotations

import os
import unittest

from barista_client import BaristaError, Tls, connect


class TlsTest(unittest.TestCase):
    def setUp(self) -> None:
        self.at, self.folder = os.environ["BARISTA_SECURE"], os.environ["BARISTA_CERTS"]
        self.ca = os.path.join(self.folder, "ca.crt")
        self.alice = Tls(self.ca, os.path.join(self.folder, "user-alice.crt"))

    def test_a_user_writes_and_reads(self) -> None:
        with connect(self.at, tls=self.alice, timeout=20.0) as session:
            session.put("k", b"v" * 100_000)
            self.assertEqual(session.get("k"), b"v" * 100_000)

    def test_a_token_tells_who_calls(self) -> None:
        with connect(self.at, tls=Tls(self.ca, token=os.environ["BARISTA_TOKEN"]), timeout=20.0) as session:
            session.put("by-token", b"v")
            self.assertEqual(session.get("by-token"), b"v")
        with connect(self.at, tls=Tls(self.ca, token="alice:wrong"), timeout=20.0) as session:
            for _ in range(2):
                with self.assertRaises(BaristaError) as raised:
                    session.get("k")
                self.assertEqual(raised.exception.code, "ERR_DENIED")
                self.assertIn("token", str(raised.exception))

    def test_plain_text_is_told_what_to_do(self) -> None:
        with connect(self.at, timeout=20.0) as session, self.assertRaises(BaristaError) as raised:
            session.get("k")
        self.assertRegex(str(raised.exception), rf"{self.at} requires TLS: specify --tls-ca")

    def test_a_replica_without_tls_is_named(self) -> None:
        with connect(os.environ["BARISTA_A"], tls=self.alice, timeout=20.0) as session:
            with self.assertRaises(BaristaError) as raised:
                session.get("k")
        self.assertIn("does not use TLS", str(raised.exception))

    def test_another_authority_is_refused(self) -> None:
        other = Tls(os.path.join(self.folder, "other", "ca.crt"))
        with connect(self.at, tls=other, timeout=20.0) as session, self.assertRaises(BaristaError) as raised:
            session.get("k")
        self.assertEqual(raised.exception.code, "ERR_TLS")

    def test_a_wrong_file_is_named(self) -> None:
        with self.assertRaises(BaristaError) as raised:
            Tls(self.ca, "nowhere.crt")
        self.assertIn("nowhere.crt cannot be used", str(raised.exception))


if __name__ == "__main__":
    unittest.main()
