#!/usr/bin/python3
"""serve HOST PORT: greets each client. It does not set SO_REUSEADDR, so any other socket at the port stops it."""
import contextlib
import socket
import sys

server = socket.socket(socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET)
try:
    server.bind((sys.argv[1], int(sys.argv[2])))
except OSError as error:
    sys.exit(error.strerror)
server.listen()
while True:
    with server.accept()[0] as client, contextlib.suppress(OSError):
        client.sendall(b"own server\n")
        client.recv(1)  # the client closes first, so that no connection keeps the port
