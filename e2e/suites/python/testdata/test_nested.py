"""A thread or task asks for a scope that it holds."""

import asyncio
import concurrent.futures
import contextlib
from typing import Any, Callable, Iterator

import pytest

import forgeyard

LOCK = "acme/custom:lock"
POOL = "acme/custom:pool"


@contextlib.contextmanager
def raises_self_deadlock() -> Iterator[None]:
    with pytest.raises(forgeyard.BusyError, match=f"already holds {LOCK} ") as busy:
        yield
    assert busy.value.reason == "self-deadlock"


async def hold_in_task() -> None:
    async with forgeyard.hold(LOCK, wait=600):
        pass


@pytest.mark.parametrize("options", [{}, {"shared": True}, {"lineage": "build-7/test"}])
def test_block_fails_and_keeps_the_outer_hold(options: dict[str, Any]) -> None:
    with forgeyard.hold(LOCK, wait=600, lineage="build-7") as outer:
        with raises_self_deadlock(), forgeyard.hold(["acme/custom:other", LOCK], wait=600, **options):
            pass
        outer.check()
    assert not forgeyard._enclosing_holds


def test_shared_hold_admits_only_shared_ones() -> None:
    with forgeyard.hold(LOCK, wait=600, shared=True) as outer:
        with forgeyard.hold(LOCK, shared=True) as inner:
            assert inner.lease != outer.lease
        with raises_self_deadlock(), forgeyard.hold(LOCK, wait=600):
            pass


def test_task_fails() -> None:
    async def main() -> None:
        async with forgeyard.hold(LOCK, wait=600):
            with raises_self_deadlock():
                await hold_in_task()
            with raises_self_deadlock(), forgeyard.hold(LOCK, wait=600):
                pass

    asyncio.run(main())


def test_task_fails_inside_a_block_of_its_thread() -> None:
    with forgeyard.hold(LOCK, wait=600), raises_self_deadlock():
        asyncio.run(hold_in_task())


def test_fixture_fails(forgeyard_hold: Callable[..., forgeyard.Hold]) -> None:
    forgeyard_hold(LOCK)
    with raises_self_deadlock():
        forgeyard_hold(LOCK)


def test_another_thread_waits() -> None:
    with forgeyard.hold(LOCK, wait=600), concurrent.futures.ThreadPoolExecutor() as threads:
        with pytest.raises(forgeyard.BusyError) as busy:
            threads.submit(forgeyard.hold(LOCK, wait=0.1)(lambda: None)).result()
    assert busy.value.reason == "wait-timeout"


def test_pool_grants_another_unit() -> None:
    with forgeyard.hold(POOL, wait=600) as first, forgeyard.hold(POOL, wait=600) as second:
        assert first.slots != second.slots


def test_lost_scope_can_be_acquired_again() -> None:
    with pytest.raises(forgeyard.LostError), forgeyard.hold(LOCK, wait=600) as lost:
        sidecar = forgeyard._Sidecar(forgeyard._find_socket())
        sidecar.call("/v1/release", {"hold_key": lost._acquisition._event["hold_key"]})
        with pytest.raises(forgeyard.LostError):
            lost.sleep(600)
        with forgeyard.hold(LOCK, wait=600) as again:
            assert again.epoch > lost.epoch
