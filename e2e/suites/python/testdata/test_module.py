"""Tests that share one hold of the board of test_board.py."""

import pathlib
import time

import pytest

import forgeyard
from test_board import BOARD, Acquire, use_console


@pytest.fixture(scope="module")
def board(forgeyard_module_hold: Acquire) -> forgeyard.Hold:
    return forgeyard_module_hold(BOARD)


@pytest.fixture(scope="session")
def session_board(forgeyard_session_hold: Acquire) -> forgeyard.Hold:
    return forgeyard_session_hold(BOARD)


@pytest.mark.parametrize("number", range(2))
def test_keeps(session_board: forgeyard.Hold, number: int) -> None:
    use_console(session_board)


@pytest.mark.parametrize("number", range(3))
def test_shares(board: forgeyard.Hold, number: int) -> None:
    use_console(board)


def test_loses_while_blocked(board: forgeyard.Hold, forgeyard_hold: Acquire) -> None:
    forgeyard_hold("acme/environment:prod")
    use_console(board)
    time.sleep(3600)


def test_loses_before_it_starts(board: forgeyard.Hold) -> None:
    pathlib.Path("started").touch()


def test_loses_nothing() -> None:
    pass
