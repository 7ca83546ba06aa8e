# shellcheck shell=bash
# Starts a program that has an AppArmor profile of its own. "kill" ends it, and "leave" leaves that to the run.
set -e
ready=$(mktemp -u)
mkfifo "$ready"

# shellcheck disable=SC2016 # for its own shell
/opt/guarded/busybox sh -c 'trap "echo the program got TERM; exit 143" TERM; echo >"$0"; while :; do sleep 1; done' "$ready" &
read -r <"$ready"
grep -q '^guarded (enforce)' "/proc/$!/attr/current"

if [ "$1" = kill ]; then
    kill $!
    wait $!
fi
