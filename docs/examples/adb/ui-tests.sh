#!/bin/bash
# A job with an adb server of its own, which reaches only the phone that the job holds.
set -eu
dir=$(mktemp -d)
export ADB_SERVER_SOCKET="localfilesystem:$dir/adb"
export ADB_USB=0 ADB_EMU=0 ADB_MDNS=0   # do not search for other phones
trap 'adb kill-server 2>/dev/null; rm -r "$dir"' EXIT
adb connect "$FORGEYARD_ADDR_ADB"
adb shell getprop ro.serialno
