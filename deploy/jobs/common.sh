# shellcheck shell=bash
# What the scripts of this folder share. A script exports the function that does its work, and
# `forgeyard run` starts a new shell with it.

fail() {
    echo "$*" >&2
    exit 1
}

usage() {
    echo "usage: deploy/jobs/$*" >&2
    exit 2
}

# need ends the script before it waits for a lease, if one of these variables is not set.
need() {
    local name
    for name; do
        [ -n "${!name:-}" ] || fail "$name is not set: deploy/jobs/README.md says what it names"
    done
}

# heavy-dev keeps its files here, and heavy looks here for its sidecar.
heavy_dev_dir=${XDG_STATE_HOME:-${HOME:-}/.local/state}/forgeyard/heavy
# shellcheck disable=SC2034 # the scripts use it
heavy_dev_socket=$heavy_dev_dir/sidecar/sidecar.sock

# The address that the sidecar gives a lease for the registry has no TLS.
crane() { command crane --insecure "$@"; }

# registry_login stores the password for the address of this lease, until the shell ends.
registry_login() {
    DOCKER_CONFIG=$(mktemp -d)
    export DOCKER_CONFIG
    trap 'rm -rf "$DOCKER_CONFIG"' EXIT
    [ -n "${REGISTRY_USER:-}" ] || return 0
    # Its warning about the file with the password is left out.
    crane auth login "$FORGEYARD_ADDR_IMAGES" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD" 2>/dev/null ||
        fail "crane cannot store the password of $REGISTRY_USER"
}

export -f fail crane registry_login
