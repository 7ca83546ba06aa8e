#!/bin/sh
# The reset hook. Each device stands for one thing that hooks do.
set -e
case ${FORGEYARD_SCOPE#*:} in
serial)
    echo reset >/dev/ttyUSB0
    stty -F /dev/ttyUSB0 115200
    ;;
usb) true <>/dev/bus/usb/001/002 ;;
home) cp "$HOME/firmware.bin" "$HOME/flashed.bin" ;;
var) touch /var/lib/ci/reset /run/lock/LCK..ttyUSB0 ;;
node) node -e 'let sum = 0; for (let i = 0; i < 1e7; i++) sum += i' ;;
adb) adb devices ;;
broken)
    echo "no response from the bootloader"
    exit 1
    ;;
confined)
    grep -q '^NoNewPrivs:.1$' /proc/self/status
    grep -q '^Seccomp:.2$' /proc/self/status
    grep -q '^CapBnd:.0*$' /proc/self/status
    test "$(id -gn)" = ci
    test -r /etc/forgeyard/sidecar.yaml
    grep -q FORGEYARD_RESET_LEASE= "/proc/$PPID/environ" # so the next sidecar finds the supervisor
    findmnt --options ro /etc
    ;;
esac
