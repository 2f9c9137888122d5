"""A session whose machine sleeps while a call is under way."""

from __future__ import annotations

import unittest
from unittest import mock

from barista_client import BaristaError
from barista_client.session import Session


class SleepingTest(unittest.TestCase):
    def _asked(self, slept: float, code: str, window: float) -> int:
        """How many of two replicas are asked, if the first call fails with the code after so many seconds."""
        session = Session.__new__(Session)
        session._closed = False
        session._connections = [mock.Mock(), mock.Mock()]
        session._partial = {}
        calls = 0
        with mock.patch("barista_client.session.time.time", side_effect=lambda: slept * calls):

            def ask(_connection: object) -> None:
                nonlocal calls
                calls += 1
                raise BaristaError(code, "as told")

            with self.assertRaises(BaristaError):
                session._first(ask, window)
        return calls

    def test_sends_a_write_to_another_replica_only_within_the_retry_window(self) -> None:
        self.assertEqual([self._asked(slept, "ERR_CONN", 600.0) for slept in (1.0, 599.0, 660.0)], [2, 2, 1])

    def test_sends_what_was_refused_or_reads_however_late(self) -> None:
        self.assertEqual(self._asked(660.0, "ERR_OVERLOADED", 600.0), 2)
        self.assertEqual(self._asked(660.0, "ERR_CONN", float("inf")), 2)


if __name__ == "__main__":
    unittest.main()
