#!/bin/bash
# A job with an open connection outlasts a reload, and a restart that takes longer than the unit's own timeout.
set -euxo pipefail

config=/etc/forgeyard/sidecar.yaml
await() { until "$@"; do sleep 0.1; done; } # the test has a timeout
has_logged() { journalctl -u forgeyard-sidecar | grep -F "$1" >/dev/null; }
show() { systemctl show --value -p "$1" forgeyard-sidecar; }
cd "$(mktemp -d)"
chown ci .

# The server responds when the file "finish" exists.
node -e '
const fs = require("fs")
require("net").createServer(c => {
  fs.writeFileSync("connected", "")
  setInterval(() => { if (fs.existsSync("finish")) c.end("done\n", process.exit) }, 100)
}).listen(7000, "127.0.0.1", () => fs.writeFileSync("listening", ""))' >/dev/null 2>&1 &
await test -e listening

printf '[Service]\nTimeoutStopSec=10s\n' >/etc/systemd/system/forgeyard-sidecar.service.d/timeout.conf
systemctl daemon-reload
first=$(show MainPID)
sed -i '/^providers:/d' $config
echo 'providers: [{name: shell, url: "tcp://127.0.0.1:7000"}]' >>$config
systemctl reload forgeyard-sidecar
await has_logged 'the configuration is reloaded'

runuser -u ci -- forgeyard run --scope acme/environment:prod -- \
  bash -c 'exec 3<>"/dev/tcp/${FORGEYARD_ADDR_SHELL/://}" && grep done <&3' &
job=$!
await test -e connected

echo 'unknown_key: 1' >>$config
if systemctl reload forgeyard-sidecar; then exit 1; fi
await has_logged 'the new configuration is rejected'
sed -i '/^unknown_key:/d' $config
test "$(show MainPID)" = "$first"

systemctl restart forgeyard-sidecar &
restart=$!
await has_logged 'serves until nothing is in flight'
sleep 12 # systemd gives no sign that the timeout of the unit has passed
test "$(show MainPID)" = "$first"
touch finish
wait $job
wait $restart
test "$(show MainPID)" != "$first"
runuser -u ci -- forgeyard run --scope acme/environment:prod --wait 1m -- true
