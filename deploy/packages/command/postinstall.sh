#!/bin/sh
# Sets up the fence for ordinary users, as far as preinstall.sh has noted it.
set -e
pending=/var/lib/forgeyard-setup
enter=/usr/bin/forgeyard-enter
capabilities=cap_sys_admin,cap_sys_chroot,cap_setpcap=p
profile=/etc/apparmor.d/forgeyard

set_capabilities() {
    if setcap "$capabilities" "$enter"; then
        rm "$pending/capabilities"
    else
        echo "forgeyard: forgeyard-enter has no capabilities, so forgeyard run refuses to deploy for most ordinary users. Install setcap, and then forgeyard again" >&2
    fi
}

# The AppArmor profile is for a kernel that restricts user namespaces. An older AppArmor cannot read it.
needs_profile() {
    [ -e /proc/sys/kernel/apparmor_restrict_unprivileged_userns ] && [ -e /etc/apparmor.d/abi/4.0 ]
}

add_profile() {
    install -m 0644 /usr/share/forgeyard/apparmor/forgeyard "$profile"
    apparmor_parser --replace "$profile" ||
        echo "forgeyard: $profile is not loaded, so the fence fails for ordinary users until AppArmor is restarted" >&2
}

if [ -e "$pending/capabilities" ]; then
    set_capabilities
elif [ -z "$(getcap "$enter" 2>/dev/null)" ]; then
    echo "forgeyard: forgeyard-enter stays without capabilities. To fence the jobs of ordinary users, run: setcap $capabilities $enter"
fi

if [ -e "$profile" ]; then # it stays as it is
    rm -f "$pending/profile"
elif needs_profile && [ -e "$pending/profile" ]; then
    add_profile
    rm "$pending/profile"
elif needs_profile && [ "$1" = configure ]; then
    echo "forgeyard: $profile stays removed. To fence the jobs of ordinary users, copy it from /usr/share/forgeyard/apparmor, and load it"
fi

[ ! -d "$pending" ] || rmdir --ignore-fail-on-non-empty "$pending"
