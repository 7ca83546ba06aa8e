"""Each test has a lease of its own, so the board is reset between them."""

import os
import subprocess
from collections.abc import Callable

import pytest

from forgeyard import Hold


@pytest.fixture
def board(forgeyard_hold: Callable[[str], Hold]) -> Hold:
    return forgeyard_hold("acme/device:board-1")


@pytest.mark.parametrize("app", ["shop", "mail", "maps"])
def test_install(board: Hold, app: str) -> None:
    env = dict(os.environ, FORGEYARD_ADDR_CONSOLE=board.addresses["console"], FORGEYARD_EPOCH=str(board.epoch))
    apps = subprocess.check_output(["demo", "device", f"install:{app}", "shell:apps"], env=env, text=True)
    assert apps.split() == [app]
