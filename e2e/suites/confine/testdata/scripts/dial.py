#!/usr/bin/python3
"""dial HOST PORT [TIMEOUT]: says how connect ends."""
import errno
import socket
import sys

timeout = float(sys.argv[3]) if len(sys.argv) > 3 else None
try:
    with socket.create_connection((sys.argv[1], int(sys.argv[2])), timeout) as connection:
        print("connected to", connection.getpeername()[0], "from", connection.getsockname()[0])
except OSError as error:
    sys.exit(errno.errorcode.get(error.errno or 0, str(error)))
