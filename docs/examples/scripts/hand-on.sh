#!/bin/sh
# A build hands its scope to a test that already waits.
forgeyard run --scope acme/environment:prod --lineage release-8 --hand-on-to @next -- sh -c 'echo built; sleep 5' &
sleep 1
forgeyard run --scope acme/environment:prod --lineage release-8 --heir --wait 1m --status-file test.json -- echo tested &
sleep 1
jq -r .request test.json > next
wait
rm next test.json
