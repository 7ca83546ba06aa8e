"""Tests of a lab with one board. The Go test plays the board, and so decides when each of them goes on."""

import os
import pathlib
import signal
import socket
import time
from typing import Callable

import pytest

import forgeyard

Acquire = Callable[..., forgeyard.Hold]

BOARD = "acme/device:board-1"


def use_console(board: forgeyard.Hold) -> None:
    host, _, port = board.addresses["console"].rpartition(":")
    with socket.create_connection((host, int(port))) as console:
        console.sendall(f"{os.environ.get('PYTEST_XDIST_WORKER', 'main')} {board.epoch}\n".encode())
        if not console.recv(1):
            raise ConnectionError("the console was cut")


@pytest.mark.parametrize("number", range(4))
def test_shares(forgeyard_hold: Acquire, number: int) -> None:
    board = forgeyard_hold(BOARD)
    with open("in-use", "x"):  # fails if the other worker is here too
        use_console(board)
    os.remove("in-use")


def test_loses_while_blocked(forgeyard_hold: Acquire) -> None:
    board = forgeyard_hold(BOARD)
    try:
        use_console(board)
        time.sleep(3600)
    finally:
        pathlib.Path("cleaned-up").touch()


def test_loses_and_ignores_it(forgeyard_hold: Acquire) -> None:
    board = forgeyard_hold(BOARD)
    try:
        use_console(board)
        board.sleep(3600)
    except forgeyard.LostError:
        time.sleep(0.5)  # a second error would interrupt this
        pathlib.Path("not-interrupted-again").touch()


def test_loses_its_connection(forgeyard_hold: Acquire) -> None:
    signal.signal(signal.SIGURG, signal.SIG_IGN)  # so that the cut connection comes first
    use_console(forgeyard_hold(BOARD))


def test_loses_nothing(forgeyard_hold: Acquire) -> None:
    assert not forgeyard_hold(BOARD).uncertain


def test_gets_any_board(forgeyard_hold: Acquire) -> None:
    board = forgeyard_hold("model=imx8")
    assert (board.scope, board.labels) == (BOARD, {"model": "imx8", "port": "4001"})


def test_measures_a_phone(forgeyard_session_hold: Acquire, forgeyard_hold: Acquire) -> None:
    use_console(forgeyard_session_hold(BOARD))
    forgeyard_hold("model=pixel8", wait=0)
