# shellcheck shell=bash
# What the guest does, as root. kernel_test.go has the expected result of each step.
# shellcheck source=machine.sh
. /test/machine.sh

label=/proc/self/attr/current

run_lock() { # SCOPE COMMAND...
    as_user forgeyard run --lock-only --scope "acme/environment:$1" -- "${@:2}"
}

run_confined() { # SCOPE COMMAND...
    as_user forgeyard run --confine --scope "acme/environment:$1" -- "${@:2}"
}

# No run waits, so the next one fails unless the scope is free.
try_without_module() { # SETTING
    as_user mkdir "$1"
    step "$1/confined" run_confined "$1" touch "$1/started"
    step "$1/files-of-command" ls "$1"
    step "$1/next-run" run_lock "$1" echo started
}

lose_lease() { # SCOPE
    local run
    as_user mkfifo "$1.epoch"
    as_user forgeyard run --confine --scope "acme/environment:$1" --kill-grace 30s -- bash /test/stale.sh "$1.epoch" &
    run=$!
    as_user forgeyard force-release "acme/environment:$1" --epoch "$(as_user cat "$1.epoch")" --reason "a stale job"
    wait "$run"
}

try_rows_and_fence() { # SETTING
    step "$1/confined-rows" run_confined "$1" bash /test/rows.sh
    : >/tmp/writes
    step "$1/stale-job" lose_lease "$1-stale"
    step "$1/writes" cat /tmp/writes
}

print_labels_of_daemons() {
    local pid
    for pid in $(pidof forgeyard-authority forgeyard-sidecar); do
        cat "/proc/$pid/attr/current"
    done
}

# The ss of the guest prints its network.
locate_tool() { # PREFIX...
    local network
    printf '#!/bin/sh\nreadlink /proc/self/ns/net\n' >/usr/bin/ss
    chmod 755 /usr/bin/ss
    network=$(run_confined label "$@" ss) || return
    rm /usr/bin/ss
    if [ "$network" = "$(readlink /proc/self/ns/net)" ]; then echo outside; else echo inside; fi
}

try_labels() {
    local lock=(forgeyard run --lock-only --scope acme/environment:inner --)
    step label/daemons print_labels_of_daemons
    step label/small/lock run_lock label cat $label
    step label/small/confined run_confined label cat $label
    step label/no-new-privs as_user setpriv --no-new-privs "${lock[@]}" cat $label
    step label/effect run_lock label forgeyard effect --provider shell --operation print -- cat $label
    step label/once as_user forgeyard once --operation acme/print --subject label --key first -- cat $label
    step label/own-profile run_lock label /opt/guarded/busybox cat $label
    step label/small/tool locate_tool
    step label/tool-under-profile locate_tool /opt/guarded/busybox env
    # shellcheck disable=SC2016 # the parent of that shell is the supervisor of the inner run
    step label/nested-run run_lock label "${lock[@]}" bash -c 'cat /proc/$PPID/task/*/attr/current'

    # forgeyard is now its own supervisor, and the wrapper of ssh.
    mv /usr/bin/forgeyard-supervisor /tmp
    step label/large/lock run_lock label cat $label
    step label/large/confined run_confined label cat $label
    step label/large/tool locate_tool
    step label/ssh run_confined label bash /test/ssh.sh
    mv /tmp/forgeyard-supervisor /usr/bin
}

try_signals() {
    local mode
    for mode in lock confined; do
        # An exit code of TERM counts as a cancel, which blocks the scope.
        step "signal/by-job/$mode" "run_$mode" "killed-$mode" bash /test/guarded.sh kill
        step "signal/by-run/$mode" "run_$mode" signal bash /test/guarded.sh leave
        step "signal/next-run/$mode" run_lock signal echo started
    done
}

cd /home/ci || exit
step release uname -r
install_modules veth inet_diag tcp_diag
start_servers
start_dev

step no-modules/lock run_lock first echo started
try_without_module no-modules
install_modules sch_ingress
try_without_module no-classifier

install_modules cls_bpf
step plain-rows as_user bash /test/rows.sh
try_rows_and_fence no-profile

stop_dev
step profile/load load_profiles
start_dev
try_rows_and_fence profile
try_labels
try_signals

stop_dev
step log-of-dev cat /tmp/dev.log
step denials sh -c 'dmesg | grep DENIED'
