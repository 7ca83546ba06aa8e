"""A controller that writes to the provider plans. Start it twice: one replica leads, and the other waits."""

import logging
import signal
import sys
import urllib.request

import forgeyard


def reconcile(shop: forgeyard.Hold) -> None:
    while True:
        request = urllib.request.Request(shop.base_urls["plans"] + "/plans/shop", data=b"v41", method="PUT")
        try:
            urllib.request.urlopen(request, timeout=10).close()
        except OSError as error:
            logging.warning("a pass has failed: %s", error)
        shop.sleep(1)  # raises an error when the work has to stop


logging.basicConfig(level=logging.INFO)
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
forgeyard.lead("acme/custom:shop", reconcile)
