#!/bin/sh
# Starts and restarts nothing. A fresh installation needs its configuration first, and the
# operator decides when an upgrade restarts the service: docs/operate/upgrade.md has the order.
set -e
[ -d /run/systemd/system ] || exit 0 # containers, and installation into another root
systemctl daemon-reload
