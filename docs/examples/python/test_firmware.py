"""All tests of the module share one lease, so the board is flashed once."""

import os
import subprocess
from collections.abc import Callable

import pytest

from forgeyard import Hold


def run_on(board: Hold, command: str) -> str:
    env = dict(os.environ, FORGEYARD_ADDR_CONSOLE=board.addresses["console"], FORGEYARD_EPOCH=str(board.epoch))
    return subprocess.check_output(["demo", "device", command], env=env, text=True)


@pytest.fixture(scope="module")
def board(forgeyard_module_hold: Callable[[str], Hold]) -> Hold:
    held = forgeyard_module_hold("acme/device:board-1")
    run_on(held, "install:firmware")
    return held


@pytest.mark.parametrize("attempt", range(3))
def test_has_firmware(board: Hold, attempt: int) -> None:
    assert run_on(board, "shell:apps").split() == ["firmware"]
