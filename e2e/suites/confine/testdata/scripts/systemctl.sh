#!/bin/sh
# Stands for systemctl on a machine without systemd.
[ "$(id -u)" = 0 ] && echo "$* as root"
