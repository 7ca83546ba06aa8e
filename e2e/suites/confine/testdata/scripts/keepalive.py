#!/usr/bin/python3
"""keepalive URL: sends a POST, and waits until the server has ended the idle connection. Then it sends a GET."""
import http.client
import select
import sys
import urllib.parse

url = urllib.parse.urlsplit(sys.argv[1])
connect = http.client.HTTPSConnection if url.scheme == "https" else http.client.HTTPConnection
connection = connect(url.netloc)
connection.request("POST", "/done", "v41")
connection.getresponse().read()
select.select([connection.sock], [], [])
try:
    connection.request("GET", "/done")
    connection.getresponse().read()
    sys.exit("the connection is still open")
except OSError:
    connection = connect(url.netloc)
    connection.request("GET", "/done")
    connection.getresponse().read()
