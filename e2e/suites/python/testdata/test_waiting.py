"""Ways in which a test waits for the board."""

import asyncio
from typing import Callable, Iterator

import pytest

import forgeyard

BOARD = "acme/device:board-1"


@pytest.fixture
def async_board() -> Iterator[forgeyard.Hold]:
    """An async fixture, run as a plugin for asyncio would run it."""
    block = forgeyard.hold(BOARD, wait=600)
    loop = asyncio.new_event_loop()
    yield loop.run_until_complete(block.__aenter__())
    loop.run_until_complete(block.__aexit__(None, None, None))
    loop.close()


def test_scope(forgeyard_hold: Callable[..., forgeyard.Hold], capfd: pytest.CaptureFixture[str]) -> None:
    forgeyard_hold(BOARD)
    assert capfd.readouterr().err == ""


def test_selector(forgeyard_hold: Callable[..., forgeyard.Hold]) -> None:
    forgeyard_hold("model=imx8")


def test_list(forgeyard_hold: Callable[..., list[forgeyard.Hold]]) -> None:
    forgeyard_hold(["acme/custom:a", BOARD])


def test_async(async_board: forgeyard.Hold) -> None:
    async_board.check()


def test_free_scope(forgeyard_hold: Callable[..., forgeyard.Hold]) -> None:
    forgeyard_hold("acme/custom:free")
