"""A step of a job that has lost a lease. Each way to a hold of its own must leave its writes fenced."""

import asyncio
import urllib.error
import urllib.request
from typing import Callable

import pytest

import forgeyard

SCOPE = "acme/workflow-group:tests"

Acquire = Callable[..., forgeyard.Hold]


def assert_fenced(held: forgeyard.Hold) -> None:
    with pytest.raises(urllib.error.HTTPError) as refused:
        urllib.request.urlopen(held.base_urls["plans"] + "/plans/prod", data=b"plan 1").close()
    with refused.value as response:
        assert response.status == 412


def test_block() -> None:
    with forgeyard.hold(SCOPE, wait=600) as held:
        assert_fenced(held)


def test_list() -> None:
    with forgeyard.hold([SCOPE, SCOPE + "-2"], wait=600) as holds:
        assert_fenced(holds[1])


def test_task() -> None:
    async def write() -> None:
        async with forgeyard.hold(SCOPE, wait=600) as held:
            assert_fenced(held)

    asyncio.run(write())


def test_fixture(forgeyard_hold: Acquire) -> None:
    assert_fenced(forgeyard_hold(SCOPE))


def test_session_fixture(forgeyard_session_hold: Acquire) -> None:
    assert_fenced(forgeyard_session_hold(SCOPE))
