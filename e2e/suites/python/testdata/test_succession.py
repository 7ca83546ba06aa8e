"""Holds in quick succession, as those of a fixture."""

import queue
import threading
import unittest.mock
from typing import Any

import pytest

import forgeyard

SHARD = "acme/workflow-group:shard"
TIMEOUT = 120


def test_healthy_hold_prepares_no_error(monkeypatch: pytest.MonkeyPatch) -> None:
    """The advice of that error looks at several files."""
    advise = unittest.mock.Mock(return_value="")
    monkeypatch.setattr(forgeyard, "_advise_on_sidecar", advise)
    with forgeyard.hold(SHARD, wait=TIMEOUT):
        advise.assert_not_called()


class KeepAliveBed:
    """A sender of keep-alives, without a sidecar."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.keep_alive = forgeyard._KeepAlive("unused.sock")
        self.senders: queue.Queue[threading.Thread] = queue.Queue()
        monkeypatch.setattr(self.keep_alive._sidecar, "call", self.call)

    def call(self, *_: object) -> None:
        self.senders.put(threading.current_thread())

    def add_hold(self, interval: float) -> Any:
        hold: Any = object()
        self.keep_alive.add(hold, interval)
        return hold


def test_next_hold_gets_its_keep_alives_from_the_same_thread(monkeypatch: pytest.MonkeyPatch) -> None:
    bed = KeepAliveBed(monkeypatch)
    earlier_threads = set(threading.enumerate())
    first = bed.add_hold(3600)
    [sender] = set(threading.enumerate()) - earlier_threads
    with bed.keep_alive._changed:
        bed.keep_alive.remove(first)
        second = bed.add_hold(0.01)

    assert bed.senders.get(timeout=TIMEOUT) is sender
    assert bed.senders.get(timeout=TIMEOUT) is sender
    bed.keep_alive.remove(second)


def test_thread_ends_after_the_last_hold_and_starts_again(monkeypatch: pytest.MonkeyPatch) -> None:
    bed = KeepAliveBed(monkeypatch)
    for _ in range(2):
        bed.senders = queue.Queue()
        hold = bed.add_hold(0.01)
        sender = bed.senders.get(timeout=TIMEOUT)
        bed.keep_alive.remove(hold)
        sender.join(TIMEOUT)
        assert not sender.is_alive()
