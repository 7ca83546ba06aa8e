#!/bin/sh
# Notes what postinstall.sh has to set up, so that an upgrade restores nothing that an administrator has removed.
# A note stays until its step has succeeded, so an interrupted installation can be repeated.
# dpkg passes a word, and rpm a number.
set -e
pending=/var/lib/forgeyard-setup
enter=/usr/bin/forgeyard-enter

is_installed() {
    [ -e /usr/bin/forgeyard ] && [ -e /usr/share/forgeyard/apparmor/forgeyard ]
}

# Only the old file shows that, because a new one has none.
has_lost_capabilities() {
    is_installed && [ -e "$enter" ] && ! getcap "$enter" 2>/dev/null | grep -q 'cap_setpcap.*cap_sys_chroot.*cap_sys_admin'
}

# With an older AppArmor, no installation has added the profile.
has_lost_profile() {
    is_installed && [ -e /etc/apparmor.d/abi/4.0 ] && [ ! -e /etc/apparmor.d/forgeyard ]
}

[ "$1" != abort-upgrade ] || exit 0
mkdir -p "$pending"
has_lost_capabilities || touch "$pending/capabilities"
case $1 in
install | upgrade) has_lost_profile || touch "$pending/profile" ;;
esac
