"""A test during which the Go test stops the authority."""

import os
import urllib.request
from typing import Callable

import forgeyard


def test_outlasts_an_outage(forgeyard_hold: Callable[..., forgeyard.Hold]) -> None:
    board = forgeyard_hold("acme/device:board-1-pytest", grace=True)
    os.write(1, f"\nheld {board.epoch}\n".encode())
    while not board.uncertain:
        board.sleep(0.01)
    urllib.request.urlopen(board.base_urls["plans"] + "/plans/prod", data=b"plan 1").close()
