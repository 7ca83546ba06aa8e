# shellcheck shell=bash
# The functions of the scripts in endings_test.go. A script runs in a folder of its own. Remote work writes the file
# "started" there.

# await_start returns when the remote work is under way.
await_start() { until [ -s started ]; do sleep 0.1; done; }

# work_locally lasts until the job is cancelled.
work_locally() { echo local >started; sleep 3600; }

# pass_a_second outlasts the half seconds of the sidecar's rules. A freeze of the machine uses up only one step.
pass_a_second() { for _ in {1..10}; do sleep 0.1; done; }

# give_up COMMAND is `timeout 1`, counted from the start of the remote work.
give_up() {
    "$@" &
    await_start
    pass_a_second
    kill $!
    wait $! || return 124
}

open_tunnel() {
    ssh -N -L 5433:db:5432 web1 &
    until nc -z localhost 5433; do sleep 0.1; done
}

open_master() { ssh -o ControlMaster=auto -o ControlPersist=1h -o ControlPath="$PWD/master" web1 true; }

# open_session HOST [PORT] leaves a database session idle, after one statement.
open_session() {
    local row
    row=$(mktemp -p .)
    (echo 'select 1;'; sleep 3600) | psql -h "$1" -p "${2:-5432}" -o "$row" &
    until [ -s "$row" ]; do sleep 0.1; done
}

export PGHOST=db PGUSER=deploy PGDATABASE=postgres CURL_HOME=$PWD
printf '%s\n' silent show-error fail "header = \"Started-File: $PWD/started\"" >.curlrc

# These go on until the test ends.
export LONG_COMMAND="echo ssh >$PWD/started; exec tail --pid=$TEST_PID -f /dev/null"
export LONG_STATEMENT="copy (select 1) to '$PWD/started'; select pg_sleep(3600)"
