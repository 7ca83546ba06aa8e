#!/bin/bash
# Starts the sites east and west on this machine, and hands a domain over to west.
# Run it in an empty folder, and delete that folder afterwards. See docs/operate/sites.md.
set -eu
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT

# The command forgeyard, for each site.
east() { forgeyard --config east/operator.yaml --socket east/sidecar/sidecar.sock "$@"; }
west() { forgeyard --config west/operator.yaml --socket west/sidecar/sidecar.sock "$@"; }

# retry runs a command until it succeeds, for up to a minute.
retry() {
  for _ in {1..60}; do
    "$@" >/dev/null 2>&1 && return
    sleep 1
  done
  "$@"
}

# start_site starts an authority and its sidecar.
start_site() {
  local site=$1 port=$2
  forgeyard-authority dev --site "$site" --data-dir "$site" --listen-people "127.0.0.1:$port" 2>"$site.log" &
  echo "To stop the authority of $site: kill $!"
  retry "$site" status
  forgeyard-sidecar dev --authority "$site" 2>"$site-sidecar.log" &
  retry "$site" sidecar status
}

# site_code prints the fingerprint of a site's key.
site_code() { "$1" sites | awk -v site="$1" '$1 == site { print $3 }'; }

start_site east 7411
start_site west 7421

east sites add west https://127.0.0.1:7421 --code "$(site_code west)"
west sites join east https://127.0.0.1:7411 "$(site_code east)"
east handover 'acme/environment:eu-*' --to west --reason "closer to the clusters"

east run --lock-only --scope acme/environment:eu-1 -- echo deployed || echo "east has refused, as it must"
west run --lock-only --scope acme/environment:eu-1 --wait 1m -- echo deployed

echo "This shell has the commands east and west. Leave it to stop both sites."
export -f east west
bash
