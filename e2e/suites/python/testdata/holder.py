"""Holds a scope until its input ends, and runs each line of the input as a command.

The argument is JSON with the arguments of forgeyard.hold. Each line of the output begins with a word for the test.
"""

import concurrent.futures
import ctypes
import json
import multiprocessing
import os
import signal
import socket
import sys
import urllib.error
import urllib.request

import forgeyard


def say(text: str) -> None:
    os.write(1, f"{text}\n".encode())  # in one piece, because two threads write


def describe(error: Exception) -> str:
    text = f"{type(error).__name__} {getattr(error, 'reason', '')}: {error}"
    return f"{text} [{error.cause}]" if isinstance(error, forgeyard.RefusedError) else text


def run_command(held: forgeyard.Hold, command: str) -> None:
    if command == "raise":
        raise ValueError("the work has failed")
    try:
        if command == "await-uncertain":
            while not held.uncertain:
                held.sleep(0.01)
        elif command == "await-confirmed":
            while held.uncertain:
                held.sleep(0.01)
        elif command == "sleep":
            held.sleep(3600)
        elif command == "native":
            ctypes.PyDLL(None).system(b"echo in-native call; read line")  # keeps the interpreter's lock
        elif command == "connect":
            host, _, port = held.addresses["shell"].rpartition(":")
            with socket.create_connection((host, int(port))) as connection:
                connection.recv(1)
        elif command == "write":
            urllib.request.urlopen(held.base_urls["plans"] + "/plans/prod", data=b"plan 1").close()
        elif command == "sleep-with-pool":
            with concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as pool:
                say(f"worker {pool.submit(os.getpid).result()}")
                held.sleep(3600)
        elif command == "fork":
            if child := os.fork():
                os.waitpid(child, 0)
            else:
                run_command(held, "check-in-fork")
                sys.exit()  # through the end of the with block
        held.check()
        say(f"{command} ok")
    except urllib.error.HTTPError as response:
        with response:
            say(f"{command} status {response.status}")
    except forgeyard.Error as error:
        say(f"{command} {describe(error)}")


def main() -> None:
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a test that runs in the background ignores it
    try:
        with forgeyard.hold(**json.loads(sys.argv[1]), on_stop=lambda error: say(f"on_stop {describe(error)}")) as held:
            say(f"held {held.epoch}")
            for line in sys.stdin:
                run_command(held, line.strip())
        say("end released")
    except (forgeyard.Error, ValueError) as error:
        say(f"end {describe(error)}")


if __name__ == "__main__":
    main()
