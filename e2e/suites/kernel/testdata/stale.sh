# shellcheck shell=bash
# Writes once, puts its epoch into the file $1, and writes again when it is told that its lease is lost.

write_late() {
    curl --silent 'http://app/cgi-bin/write?stale' || echo "the late write has failed"
    exit
}

trap write_late TERM
curl --silent --show-error 'http://app/cgi-bin/write?valid'
echo "$FORGEYARD_EPOCH" >"$1"
sleep 100 &
wait
