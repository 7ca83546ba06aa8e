"""Shared holds, of blocks, tasks and fixtures."""

import asyncio
import concurrent.futures
from typing import Any, Callable

import pytest

import forgeyard

STAGING = "acme/environment:staging"


def hold_in_another_thread(shared: bool) -> None:
    """In this thread the client would refuse the request, and not the authority."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(forgeyard.hold(STAGING, shared=shared)(lambda: None)).result()


def test_blocks_hold_together_and_have_no_token() -> None:
    with forgeyard.hold(STAGING, shared=True) as first, forgeyard.hold(STAGING, shared=True) as second:
        assert first.lease != second.lease
        assert (first.shared, first.epoch, first.slots) == (True, 0, [])
        assert repr(first) == f"<forgeyard.Hold '{STAGING}' shared>"
        with pytest.raises(forgeyard.BusyError, match="in shared mode"):
            hold_in_another_thread(shared=False)
    with pytest.raises(forgeyard.LostError, match=f"^{STAGING} in shared mode was released"):
        first.check()


def test_an_ordinary_hold_keeps_a_shared_one_out() -> None:
    with forgeyard.hold(STAGING) as deployment:
        assert not deployment.shared
        with pytest.raises(forgeyard.BusyError, match=f"with epoch {deployment.epoch}"):
            hold_in_another_thread(shared=True)


def test_a_task_holds_beside_a_fixture(forgeyard_hold: Callable[..., Any]) -> None:
    async def hold_in_task() -> forgeyard.Hold:
        async with forgeyard.hold(STAGING, shared=True) as held:
            return held

    assert forgeyard_hold(STAGING, shared=True).shared
    assert asyncio.run(hold_in_task()).shared


def test_a_set_is_shared_on_each_of_its_scopes() -> None:
    prod = "acme/environment:prod"
    with forgeyard.hold([STAGING, prod], shared=True) as holds, forgeyard.hold(prod, shared=True):
        assert [(held.shared, held.epoch) for held in holds] == [(True, 0), (True, 0)]
        with pytest.raises(forgeyard.BusyError, match="in shared mode"):
            hold_in_another_thread(shared=False)
