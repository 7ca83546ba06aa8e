"""Runs where the module cannot hold a scope."""

import asyncio
from typing import Callable

import pytest

import forgeyard

PROD = "acme/environment:prod"
CAUSE = "a hold needs Linux .* lacks .*time.CLOCK_BOOTTIME"


def test_needs_no_lease() -> None:
    pass


def test_fixture_names_the_cause(forgeyard_hold: Callable[..., forgeyard.Hold]) -> None:
    with pytest.raises(forgeyard.Error, match=CAUSE):
        forgeyard_hold(PROD)


def test_async_block_names_the_cause() -> None:
    async def work() -> None:
        async with forgeyard.hold(PROD):
            pass

    with pytest.raises(forgeyard.Error, match=CAUSE):
        asyncio.run(work())
