"""Serve outlet N on the TCP port 5000 + N. A client sends the line on, off or cycle, and gets ok or an error.

Clients are served one at a time, in their order. So when the reset hook gets its response, no command of the
former job is left.
"""

import socketserver
import subprocess
import sys

OUTLET = int(sys.argv[1])


def switch_power(action: str) -> None:
    """Replace this command with that of your power switch. It must not return before it has switched."""
    command = ["uhubctl", "--location", "1-1", "--ports", str(OUTLET), "--action", action]
    subprocess.run(command, check=True, timeout=30)


def run_action(action: str) -> str:
    if action not in ("on", "off", "cycle"):
        return "error: send on, off or cycle"
    try:
        switch_power(action)
    except (OSError, subprocess.SubprocessError) as error:
        return f"error: {error}"
    return "ok"


class Handler(socketserver.StreamRequestHandler):
    timeout = 10  # a runner that has died must not keep the outlet

    def handle(self) -> None:
        action = self.rfile.readline(16).decode(errors="replace").strip()
        self.wfile.write(run_action(action).encode() + b"\n")


class Server(socketserver.TCPServer):
    allow_reuse_address = True


Server(("", 5000 + OUTLET), Handler).serve_forever()
