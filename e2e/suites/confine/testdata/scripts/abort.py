#!/usr/bin/python3
"""abort HOST PORT COUNT: sends a request and resets the connection at once, so many times."""
import socket
import struct
import sys

for _ in range(int(sys.argv[3])):
    with socket.create_connection((sys.argv[1], int(sys.argv[2]))) as connection:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        connection.send(b"DELETE /cache HTTP/1.0\r\n\r\n")
