#!/bin/sh
# Removes the AppArmor profile, except in an upgrade. One that an operator has changed stays.
set -e
profile=/etc/apparmor.d/forgeyard
[ "$1" = remove ] || exit 0
rm -rf /var/lib/forgeyard-setup # the notes of preinstall.sh
cmp -s /usr/share/forgeyard/apparmor/forgeyard "$profile" || exit 0
apparmor_parser --remove "$profile" || true # it may not be loaded
rm "$profile"
