"""Responses that a dying sidecar, or another program, leaves on the socket."""

import contextlib
import pathlib
import socket
import threading
from typing import Iterator

import pytest

import forgeyard

HEAD = b"HTTP/1.0 200 OK\r\nContent-Type: application/json\r\n\r\n"
RELEASED = b'{"state": "unowned", "reason": "released"}'


@contextlib.contextmanager
def respond_once(response: bytes) -> Iterator[forgeyard._Sidecar]:
    def serve() -> None:
        connection, _ = listener.accept()
        with connection:
            connection.recv(4096)
            connection.sendall(response)

    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind("sidecar.sock")
        listener.listen()
        server = threading.Thread(target=serve)
        server.start()
        try:
            yield forgeyard._Sidecar("sidecar.sock")
        finally:
            server.join()
            pathlib.Path("sidecar.sock").unlink()


def test_only_a_whole_response_confirms_a_release() -> None:
    whole = HEAD + RELEASED
    for size in range(len(whole)):
        with respond_once(whole[:size]) as sidecar, pytest.raises(forgeyard.UnreachableError):
            sidecar.call("/v1/release", {})
    with respond_once(whole) as sidecar:
        assert sidecar.call("/v1/release", {})["reason"] == "released"


def test_stream_ends_before_an_event_that_is_cut() -> None:
    with respond_once(HEAD + b'{"state": "waiting"}\n{"state": "owned", "epoch": "1') as sidecar:
        events = sidecar.stream("/v1/hold", {})
        assert next(events) == {"state": "waiting"}
        with pytest.raises(forgeyard.UnreachableError):
            next(events)


@pytest.mark.parametrize(
    ("response", "text"),
    [
        (b"", "it closed the connection"),
        (b"SSH-2.0-OpenSSH_9.2\r\n", "its response is not HTTP"),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n400 Bad Request", "does not respond"),
    ],
)
def test_another_program_is_no_sidecar(response: bytes, text: str) -> None:
    with respond_once(response) as sidecar, pytest.raises(forgeyard.UnreachableError, match=text):
        sidecar.call("/v1/release", {})
