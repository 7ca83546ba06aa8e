#!/bin/sh
# The reset hook of a phone. It has an adb server of its own, and connects to the phone directly.
set -eu
dir=$(mktemp -d)
export ADB_SERVER_SOCKET="localfilesystem:$dir/adb"
export ADB_USB=0 ADB_EMU=0 ADB_MDNS=0
trap 'adb kill-server 2>/dev/null; rm -r "$dir"' EXIT
adb connect "$FORGEYARD_LABEL_HOST:5555"
adb shell rm -rf '/data/local/tmp/*'
