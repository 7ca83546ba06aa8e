"""Holds of asyncio tasks, and other ways to use the result of hold."""

import asyncio
import contextlib
import threading
from typing import Callable, Optional

import pytest

import forgeyard

PROD = "acme/environment:prod"
SHARD = "acme/workflow-group:shard"
SIDECAR = forgeyard._Sidecar(forgeyard._find_socket())


def list_states() -> list[str]:
    code, status = SIDECAR._get_first_message("/v1/status", 60)
    assert code == 200
    return sorted(held["state"] for held in status.get("holds", []) if not held.get("final"))


async def wait_until(condition: Callable[[], object]) -> None:
    while not condition():
        await asyncio.sleep(0.01)


async def hold_forever(scope: str, holds: list[forgeyard.Hold]) -> None:
    async with forgeyard.hold(scope, wait=600) as held:
        holds.append(held)
        await asyncio.Event().wait()


async def cancel(task: "asyncio.Task[None]") -> None:
    task.cancel()
    await asyncio.wait([task])
    assert task.cancelled()


def test_more_tasks_than_the_executor_has_threads_take_turns() -> None:
    epochs = []

    async def work() -> None:
        async with forgeyard.hold([PROD, SHARD], wait=600) as (prod, _):
            epochs.append(prod.epoch)
            await asyncio.to_thread(prod.check)
            assert epochs[-1] == prod.epoch

    async def main() -> None:
        await asyncio.gather(*(work() for _ in range(40)))

    asyncio.run(main())
    assert len(set(epochs)) == 40


def test_cancel_ends_a_wait_and_a_hold() -> None:
    async def main() -> None:
        holds: list[forgeyard.Hold] = []
        holder = asyncio.create_task(hold_forever(SHARD, holds))
        await wait_until(lambda: holds)
        with pytest.raises(forgeyard.BusyError):
            async with forgeyard.hold(SHARD):
                pass
        waiter = asyncio.create_task(hold_forever(SHARD, holds))
        await wait_until(lambda: "waiting" in list_states())
        await cancel(waiter)
        await wait_until(lambda: list_states() == ["owned"])
        await cancel(holder)
        assert not list_states()

    asyncio.run(main())


def test_cancel_at_any_moment_leaves_nothing() -> None:
    async def work() -> None:
        async with forgeyard.hold(SHARD, wait=600):
            await asyncio.sleep(0.001)

    async def main() -> None:
        for step in range(100):
            with contextlib.suppress(asyncio.TimeoutError):
                await asyncio.wait_for(work(), step * 0.0003)
        await work()
        await wait_until(lambda: not list_states() and threading.active_count() == 1)

    asyncio.run(main())


def test_cancel_releases_a_grant_that_is_on_its_way(monkeypatch: pytest.MonkeyPatch) -> None:
    """If the client only closed its connection, the sidecar would take it for dead, which blocks the scope."""
    is_granted = threading.Event()
    is_finishing = threading.Event()
    acquisitions = []

    class SlowAcquisition(forgeyard._Acquisition):
        def _listen_in_container(self, event: forgeyard._Message) -> None:
            is_granted.set()
            is_finishing.wait()

        def finish(self, error: Optional[BaseException] = None) -> None:
            acquisitions.append(self)
            with self._changed:  # the grant gets in only when finish waits for it
                is_finishing.set()
                super().finish(error)

    async def main() -> None:
        task = asyncio.create_task(hold_forever(PROD, []))
        await wait_until(is_granted.is_set)
        await cancel(task)

    monkeypatch.setattr(forgeyard, "_Acquisition", SlowAcquisition)
    asyncio.run(main())
    assert acquisitions[0]._releasing
    assert not list_states()
    with forgeyard.hold(PROD, wait=600):
        pass


def test_loss_is_raised_unless_the_task_is_cancelled() -> None:
    async def lose(held: forgeyard.Hold) -> None:
        SIDECAR.call("/v1/release", {"hold_key": held._acquisition._event["hold_key"]})
        await wait_until(lambda: held.uncertain)

    async def main() -> None:
        with pytest.raises(forgeyard.LostError):
            async with forgeyard.hold(PROD, wait=600) as held:
                await lose(held)
        holds: list[forgeyard.Hold] = []
        holder = asyncio.create_task(hold_forever(PROD, holds))
        await wait_until(lambda: holds)
        await lose(holds[0])
        await cancel(holder)

    asyncio.run(main())


def test_mode_supersedes_the_holder() -> None:
    async def take_over() -> None:
        async with forgeyard.hold(SHARD, wait=600, mode="cancel-previous"):
            pass

    async def main() -> None:
        async with forgeyard.hold(SHARD, wait=600) as held:
            newer = asyncio.create_task(take_over())
            with pytest.raises(forgeyard.SupersededError):
                await wait_until(held.check)
        await newer

    asyncio.run(main())


def test_unknown_mode_is_refused() -> None:
    with pytest.raises(forgeyard.RefusedError, match="mode"), forgeyard.hold(SHARD, mode="newest"):
        pass


def test_decorator_holds_for_each_call() -> None:
    list_while_held = forgeyard.hold(PROD, wait=600)(list_states)
    assert list_while_held() == list_while_held() == ["owned"]


def test_decorator_holds_while_a_coroutine_runs() -> None:
    @forgeyard.hold(PROD, wait=600)
    async def list_while_held() -> list[str]:
        return list_states()

    assert asyncio.run(list_while_held()) == asyncio.run(list_while_held()) == ["owned"]


def test_second_entry_is_refused() -> None:
    block = forgeyard.hold(PROD, wait=600)
    with block, pytest.raises(RuntimeError, match="entered twice"), block:
        pass
