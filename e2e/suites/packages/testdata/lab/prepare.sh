#!/bin/bash
# Prepares the host of a lab, up to the step that sets up its sidecar.
set -euo pipefail

echo "127.0.0.1 localhost $HOSTNAME" >/etc/hosts
dpkg --install /opt/lab/*.deb

# Jobs and hooks run as ci.
id ci || useradd ci
usermod --home /home/ci -aG dialout,plugdev ci
install -d -o ci -m 0700 /home/ci /var/lib/ci
echo firmware >/home/ci/firmware.bin

# The serial port has the number of /dev/ptmx, so it is a terminal. The USB device has that of
# /dev/net/tun: opening it does nothing, and a unit with a list of devices is denied it.
mkdir -p /dev/bus/usb/001
mknod -m 0660 /dev/ttyUSB0 c 5 2
mknod -m 0660 /dev/bus/usb/001/002 c 10 200
chgrp dialout /dev/ttyUSB0
chgrp plugdev /dev/bus/usb/001/002

forgeyard-authority init
systemctl enable --now forgeyard-authority
