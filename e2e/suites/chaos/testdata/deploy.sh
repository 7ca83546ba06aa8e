#!/bin/bash
# deploy.sh JOB WAY COUNT [SCOPE EPOCH]: writes COUNT numbered records to web1. The epoch is only a label, and no
# server checks it. A shared lease has none, and its records say 0. The script then exits with $EXIT_CODE, or 0.
set -euo pipefail

job=$1
way=$2
count=$3
scope=${4:-$FORGEYARD_SCOPE}
epoch=${5:-${FORGEYARD_EPOCH:-0}}
server=web1.shop.test

# for_each_record COMMAND... gives each record to the command, as its last argument.
for_each_record() {
    local number
    for ((number = 1; number <= count; number++)); do
        "$@" "$scope $epoch $job $number"
        sleep 0.3
    done
}

send_and_await_ack() {
    echo "$1" >&3
    read -r _ <&3
}

send_without_ack() { echo "$1" >"/dev/tcp/$server/7001"; }

put() { curl -fsS --cacert /run/web-ca.pem -X PUT -d "$1" "$way://$server/"; }

# The server writes the records of a rollout by itself. No connection is open between two polls.
roll_out() {
    local state url="https://$server/rollouts/$job"
    state=$(curl -fsS --cacert /run/web-ca.pem -d "$scope $epoch $job $count" "$url")
    while [ "$state" != finished ]; do
        sleep 1.5
        state=$(curl -fsS --cacert /run/web-ca.pem "$url")
    done
}

echo "started $$ $epoch $EPOCHREALTIME"
case $way in
tcp)
    exec 3<>"/dev/tcp/$server/7000"
    for_each_record send_and_await_ack
    ;;
one-way) for_each_record send_without_ack ;;
http | https) for_each_record put ;;
ssh-input) for_each_record echo | ssh "$server" "$0" "$job" copy-input "$count" "$scope" "$epoch" ;;
copy-input) cat >"/dev/tcp/$server/7001" ;;
# This command prints nothing, so it goes on when its connection has ended.
ssh-command) ssh "$server" "$0 $job one-way $count $scope $epoch >/dev/null" ;;
rollout) roll_out ;;
*) exit 2 ;;
esac
exit "${EXIT_CODE:-0}"
