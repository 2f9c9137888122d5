"""Scans of a prefix."""

from __future__ import annotations

import uuid
from typing import Any, List

from barista_client import BaristaError, MissingError, Operation, Session, connect
from pair import TIMEOUT, Pair


class ScanTest(Pair):
    def setUp(self) -> None:
        super().setUp()
        self.prefix = f"scan-{uuid.uuid4()}/"

    def session(self, *endpoints: str, **options: Any) -> Session:
        session = connect(*endpoints, timeout=TIMEOUT, **options)
        self.addCleanup(session.close)
        return session

    def names(self, session: Session, **options: Any) -> List[str]:
        return [key[len(self.prefix) :] for key, _ in session.scan(self.prefix, **options)]

    def fill(self, session: Session, count: int) -> List[str]:
        names = [f"{number:04}" for number in range(count)]
        for start in range(0, count, 100):
            session.batch({self.prefix + name: Operation.put(b"old") for name in names[start : start + 100]})
        return names

    def test_yields_the_keys_of_the_prefix_in_the_order_of_their_bytes(self) -> None:
        session = self.session(self.a)
        for key in (self.prefix[:-1], self.prefix[:-1] + "0", *(self.prefix + name for name in ("😀", "\uffff", "b", "a", ""))):
            session.put(key, key[-1].encode())
        session.delete(self.prefix + "b")
        self.assertEqual(self.names(session), ["", "a", "\uffff", "😀"])
        self.assertEqual(self.names(session, reverse=True, limit=2), ["😀", "\uffff"])
        self.assertEqual(self.names(session, after=self.prefix + "a"), ["\uffff", "😀"])
        self.assertEqual(self.names(session, after=self.prefix + "a", reverse=True), [""])
        self.assertEqual(self.names(session, limit=0), [])
        self.assertEqual(dict(session.scan(self.prefix + "a")), {self.prefix + "a": b"a"})
        self.assertIn(self.prefix, [entry.key for entry in session.scan()])

    def test_a_prefix_may_end_in_any_character(self) -> None:
        session = self.session(self.a)
        ends = ["\ud7ff", "\ue000", "\U0010ffff", "x" * (4095 - len(self.prefix)) + "\x7f"]
        for end in ends:
            session.put(self.prefix + end, b"")
        for end in ends:
            self.assertEqual(list(session.scan(self.prefix + end)), [(self.prefix + end, b"")])

    def test_all_pages_come_from_one_snapshot_unless_that_is_turned_off(self) -> None:
        session = self.session(self.a)
        names = self.fill(session, 1100)
        for snapshot, last in ((True, b"old"), (False, b"newer")):
            scan = session.scan(self.prefix, snapshot=snapshot)
            next(scan)
            session.put(self.prefix + "1099", b"new" if snapshot else b"newer")
            rest = list(scan)
            self.assertEqual(([key[-4:] for key, _ in rest], rest[-1].value), (names[1:], last))

    def test_a_scan_that_ends_early_frees_its_snapshot(self) -> None:
        session = self.session(self.a)
        self.fill(session, 1100)
        waiting = session.scan(self.prefix)
        next(waiting)
        # A replica holds 64.
        for _ in range(70):
            self.assertEqual(self.names(session, limit=1), ["0000"])
        self.assertEqual(len(list(waiting)), 1099)

    def test_reads_its_own_writes_and_deletes(self) -> None:
        for write in (lambda it: it.put(self.prefix + "k", b"v"), lambda it: it.delete(self.prefix + "k")):
            session = self.session(self.a)
            write(session)
            expected = self.names(session)
            session.roam(self.b)
            self.assertRaises(MissingError, self.names, session)
            self.assertEqual(list(session.scan(self.prefix + "other")), [])
            session.roam(self.b, self.a)
            self.assertEqual(self.names(session), expected)

    def test_later_reads_do_not_go_back_behind_an_entry(self) -> None:
        self.session(self.a).put(self.prefix + "k", b"v")
        reader = self.session(self.a)
        self.assertEqual(self.names(reader), ["k"])
        reader.roam(self.b)
        self.assertRaises(MissingError, reader.get, self.prefix + "k")
        self.exchange()
        self.assertEqual(self.names(reader), ["k"])

    def test_a_deleted_key_does_not_come_back(self) -> None:
        writer = self.session(self.a)
        writer.put(self.prefix + "k", b"v")
        self.exchange()
        self.unlink()
        writer.delete(self.prefix + "k")
        reader = self.session(self.a)
        self.assertEqual(self.names(reader), [])
        reader.roam(self.b)
        self.assertRaises(MissingError, reader.get, self.prefix + "k")

    def test_an_old_entry_does_not_hide_a_later_write_of_the_session(self) -> None:
        session = self.session(self.a)
        self.fill(session, 2)
        self.exchange()
        self.unlink()
        scan = session.scan(self.prefix)
        next(scan)
        session.put(self.prefix + "0001", b"new")
        self.assertEqual(next(scan).value, b"old")
        session.roam(self.b)
        self.assertRaises(MissingError, session.get, self.prefix + "0001")

    def test_resumes_after_its_snapshot_is_lost(self) -> None:
        session = self.session(self.a)
        names = self.fill(session, 1100)
        seen = []
        with self.assertRaises(BaristaError) as raised:
            for key, _ in session.scan(self.prefix):
                seen.append(key[-4:])
                session.roam(self.a)
        self.assertEqual(raised.exception.code, "ERR_SNAPSHOT")
        self.assertEqual(seen + self.names(session, after=self.prefix + seen[-1]), names)

    def test_refuses_invalid_arguments_at_once(self) -> None:
        session = self.session(self.a)
        for code, options in (
            ("ERR_INVALID_KEY", {"prefix": b"k"}),
            ("ERR_INVALID_KEY", {"after": ""}),
            ("ERR_OPTION", {"prefix": "order/", "after": "7"}),
            ("ERR_OPTION", {"limit": -1}),
        ):
            with self.assertRaises(BaristaError) as raised:
                session.scan(**options)
            self.assertEqual(raised.exception.code, code)
