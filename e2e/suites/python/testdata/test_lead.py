"""forgeyard.lead, in threads and in the main thread."""

import contextlib
import queue
import sys
import threading
from typing import Any, Callable, Iterator

import pytest

import forgeyard

SHARD = "acme/workflow-group:shard"
SIDECAR = forgeyard._Sidecar(forgeyard._find_socket())


def list_holds() -> list[dict[str, Any]]:
    _, status = SIDECAR._get_first_message("/v1/status", 60)
    return [held for held in status.get("holds", []) if not held.get("final")]


def wait_until(condition: Callable[[], object]) -> None:
    while not condition():
        threading.Event().wait(0.01)


def lose(held: forgeyard.Hold) -> None:
    SIDECAR.call("/v1/release", {"hold_key": held._acquisition._event["hold_key"]})


@contextlib.contextmanager
def lead_in_thread(work: Callable[[forgeyard.Hold], object], **options: Any) -> Iterator[None]:
    stop = threading.Event()
    thread = threading.Thread(target=forgeyard.lead, args=(SHARD, work), kwargs={"stop": stop, **options})
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def test_stop_ends_a_standby_and_a_leader(caplog: pytest.LogCaptureFixture) -> None:
    holds: list[forgeyard.Hold] = []

    def work(held: forgeyard.Hold) -> None:
        holds.append(held)
        held.sleep(600)

    with lead_in_thread(work):
        wait_until(lambda: holds)
        assert holds[0]._acquisition._request["holder"]["kind"] == "controller"
        with lead_in_thread(work):
            wait_until(lambda: any(held.get("position") for held in list_holds()))
        holds[0].check()
    wait_until(lambda: not list_holds())
    assert len(holds) == 1
    assert not caplog.records


def test_superseded_work_returns_before_the_release() -> None:
    steps: queue.Queue[str] = queue.Queue()

    def work(held: forgeyard.Hold) -> None:
        steps.put("leads")
        try:
            held.sleep(600)
        except forgeyard.SupersededError:
            is_owned = any(h.get("lease") == held.lease and h["state"] == "owned" for h in list_holds())
            steps.put(f"stops, owned: {is_owned}")
            raise

    with lead_in_thread(work):
        assert steps.get() == "leads"
        with forgeyard.hold(SHARD, wait=600, mode="cancel-previous"):
            assert steps.get_nowait() == "stops, owned: True"
        assert steps.get() == "leads"


def test_exceptions_are_logged_with_growing_pauses(caplog: pytest.LogCaptureFixture) -> None:
    pauses = []

    class StopAfterSixPauses(threading.Event):
        def wait(self, timeout: Any = None) -> bool:
            pauses.append(timeout)
            if len(pauses) == 6:
                self.set()
            return self.is_set()

    forgeyard.lead(SHARD, lambda _: 1 / 0, stop=StopAfterSixPauses())
    assert caplog.text.count("ZeroDivisionError") == 6
    assert pauses[0] < 0.32
    assert 0.74 < max(pauses) <= 5  # a freeze of the machine can reset the pause once


def test_exit_ends_it_also_after_a_loss() -> None:
    def work(held: forgeyard.Hold) -> None:
        lose(held)
        wait_until(lambda: held.uncertain)
        sys.exit()

    with pytest.raises(SystemExit):
        forgeyard.lead(SHARD, work)


def test_mistakes_of_the_caller_are_raised() -> None:
    async def work(held: forgeyard.Hold) -> None:
        pass

    with pytest.raises(TypeError, match="coroutine"):
        forgeyard.lead(SHARD, work)
    with pytest.raises(TypeError, match="patience"):
        forgeyard.lead(SHARD, print, patience=True)
    with forgeyard.hold(SHARD, wait=600), pytest.raises(forgeyard.BusyError, match="already holds"):
        forgeyard.lead(SHARD, print)
