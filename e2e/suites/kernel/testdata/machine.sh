# shellcheck shell=bash
# What steps.sh and runner.sh are built with.

# as_user has a timeout, which counts the time of the guest.
as_user() { # COMMAND...
    timeout --kill-after=10 120 "${become_user[@]}" "$@"
}
become_user=(setpriv --reuid=ci --regid=ci --clear-groups env HOME=/home/ci)

# step gives its command no terminal, on which a run would print more.
step() { # NAME COMMAND...
    local code=0
    echo "=== begin $1"
    "${@:2}" >/tmp/step 2>&1 || code=$?
    cat /tmp/step
    rm /tmp/step
    printf '\n=== end %d\n' "$code"
}

install_modules() { # NAME...
    local name folder
    folder=/lib/modules/$(uname -r)
    mkdir -p "$folder"
    for name; do
        mv /spare-modules/"$name".ko* "$folder"
    done
    find "$folder" -name '*.xz' -exec unxz {} +
    depmod
}

# start_servers makes a second machine, "server". Its name server and its other servers share an address.
start_servers() {
    local on_server=(ip netns exec server)
    ip netns add server
    ip link add uplink type veth peer name uplink netns server
    configure_link 1
    configure_link 10 "${on_server[@]}"

    mkdir -p /srv/cgi-bin
    echo welcome >/srv/index.html
    head -c 3000000 /dev/urandom >/srv/large
    cat >/srv/cgi-bin/write <<'END'
#!/bin/sh
echo "$QUERY_STRING" >>/tmp/writes
printf 'Content-Type: text/plain\r\n\r\n'
END
    chmod +x /srv/cgi-bin/write

    httpd -h /srv -p 8000
    "${on_server[@]}" httpd -h /srv -p 80
    "${on_server[@]}" nc -ll -p 25 -e echo hello >/dev/null 2>&1 &
    "${on_server[@]}" nc -ll -p 9 -e wc -c >/dev/null 2>&1 &
    "${on_server[@]}" dnsmasq --conf-file=/dev/null --pid-file --user=root --group=root --no-hosts --no-resolv --local='/#/' \
        --host-record=app.lab.test,198.51.100.10 --host-record=app6.lab.test,2001:db8::10
}

configure_link() { # HOST_NUMBER [PREFIX...]
    "${@:2}" ip -batch - <<END
link set lo up
link set uplink up
address add 198.51.100.$1/24 dev uplink
address add 2001:db8::$1/64 dev uplink nodad
END
}

start_dev() {
    "${become_user[@]}" forgeyard dev >>/tmp/dev.log 2>&1 &
    dev=$!
    as_user forgeyard sidecar status --wait 100s >/dev/null
}

stop_dev() {
    kill "$dev"
    wait "$dev"
}

# load_profiles also gives a copy of busybox a profile like that of tcpdump: AppArmor's own abstractions/base
# decides whose signals it accepts.
load_profiles() {
    mkdir -p /opt/guarded
    cp /usr/bin/busybox /opt/guarded
    apparmor_parser --quiet --config-file=/dev/null --skip-cache --replace /etc/apparmor.d/forgeyard /test/guarded.profile
}
