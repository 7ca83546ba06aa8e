"""What a request says about the confined run around it. A thread stands for the relay of that run."""

import concurrent.futures
import socket
from pathlib import Path
from typing import Any, Iterator

import pytest

import forgeyard


@pytest.fixture
def relay(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[socket.socket]:
    """Return a socket that does not listen yet."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(forgeyard, "_RELAY_ADDRESS", "relay.sock")
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as sock:
        sock.bind("relay.sock")
        yield sock


def describe_job(relay: socket.socket, response: bytes) -> dict[str, Any]:
    """Return the fields of a request. Without a response, the relay only closes the connection."""
    relay.listen()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        fields = pool.submit(forgeyard._describe_job)
        with relay.accept()[0] as connection:
            assert connection.recv(100) == b"key"
            if response:
                connection.send(response)
        return fields.result()


def test_no_run(relay: socket.socket) -> None:
    assert forgeyard._describe_job() == {}


def test_run_with_a_key(relay: socket.socket) -> None:
    assert describe_job(relay, b"ok secret") == {"confined": True, "confined_by": "secret"}


def test_run_without_a_key(relay: socket.socket) -> None:
    assert describe_job(relay, b"unknown request") == {"confined": True, "confined_by": ""}


def test_run_that_does_not_respond(relay: socket.socket) -> None:
    with pytest.raises(forgeyard.RefusedError, match="the run that confines this job does not respond"):
        describe_job(relay, b"")
