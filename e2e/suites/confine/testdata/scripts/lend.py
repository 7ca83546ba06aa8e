#!/usr/bin/python3
"""lend TO [--unix-socket PATH] URL: connects as curl would, and passes the socket and the URL to the unix socket TO."""
import signal
import socket
import sys
import urllib.parse

url = sys.argv[-1] if "://" in sys.argv[-1] else "http://" + sys.argv[-1]
if sys.argv[2] == "--unix-socket":
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(sys.argv[3])
else:
    parts = urllib.parse.urlsplit(url)
    connection = socket.create_connection((parts.hostname, parts.port or 80))
borrower = socket.socket(socket.AF_UNIX)
borrower.connect(sys.argv[1])
socket.send_fds(borrower, [url.encode()], [connection.fileno()])
signal.pause()  # the sidecar may still look for the process that has the socket
