"""A reconcile loop that retries a write whose outcome is unknown."""

import logging
import signal
import sys
import time
import urllib.request

import forgeyard


def put_plan(prod: forgeyard.Hold, plan: bytes) -> None:
    url = prod.base_urls["plans"] + "/plans/prod"
    urllib.request.urlopen(urllib.request.Request(url, data=plan, method="PUT")).close()


def reconcile() -> None:
    # patient also waits while the scope is blocked, for example until a probe has reopened it.
    with forgeyard.hold("acme/environment:prod", wait=600, patient=True, holder="controller:plans") as prod:
        # The success of the same request under the same lease settles the earlier attempts.
        for _ in range(3):
            try:
                return put_plan(prod, b"v41")
            except OSError:
                prod.sleep(1)
        put_plan(prod, b"v41")


signal.signal(signal.SIGTERM, lambda *_: sys.exit())  # leaves the block, and so releases the scope
while True:
    try:
        reconcile()
    except (forgeyard.Error, OSError) as error:
        logging.warning("failed: %s", error)
    time.sleep(2)
