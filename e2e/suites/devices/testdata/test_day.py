"""The suite of the lab day. JOB names its job, and FLASHED the board that the job has flashed."""

import os
import socket

import pytest


def connect(address):
    host, _, port = address.rpartition(":")
    return socket.create_connection((host, int(port)))


def send_line(address, line):
    with connect(address) as outlet:
        outlet.sendall(line.encode() + b"\n")


@pytest.mark.parametrize("case", ["a", "b"])
def test_firmware(forgeyard_hold, case):
    board = forgeyard_hold("model=imx8", grace=True)
    user = os.environ["JOB"]
    if "FLASHED" in os.environ:
        assert board.scope == os.environ["FLASHED"]
    else:
        user += case
        for number in range(1, 4):
            send_line(board.addresses["power"], f"{user} {number}")
    with connect(board.addresses["console"]) as console:
        console.sendall(user.encode() + b"\n")
        assert console.makefile().readline() == user + "\n"
