#!/bin/sh
# Blocks a scope of the local stack, claims it, and reopens it. Run it in the checkout.

# The service drops its response at answer=lost, so the next run exits with 118.
# shellcheck disable=SC2016 # the job expands the variable
forgeyard run --scope acme/environment:billing -- sh -c \
  'curl -sS -X PUT -H "Idempotency-Key: plan-7" -d "plan 7" "$FORGEYARD_URL_PLANS/plans/billing?answer=lost"'
forgeyard run --scope acme/environment:billing -- true
echo "the next run exited with $?"

# The two digests show that the service has what was sent.
forgeyard effects --state unknown
forgeyard reconcile acme/environment:billing --reason "the answer to plan 7 was lost"
printf 'plan 7' | sha256sum
curl -sS "http://$(jq -r .plans .run/providers.json)/plans/billing" | sha256sum
ID=$(forgeyard evidence acme/environment:billing -o json |
  jq -r '.evidence.effects[].effect | select(.state == "unknown") | .id')
forgeyard resolve acme/environment:billing --effect "$ID" --outcome succeeded \
  --seen "applied, same digest" --reopen "plan 7 is in force"
