#!/bin/bash
# Starts a bash step again under `forgeyard run --confine`. Bash reads this file as BASH_ENV, before the script
# of the step. fence.mjs does the same for Node.js, and gives the reasons.

forgeyard_fence() {
    local scopes=() variable=FORGEYARD_SCOPE shared scope step wrappers=()
    local run=(forgeyard run --confine --wait="${FORGEYARD_FENCE_WAIT:-1m}")
    while [ -n "${!variable:-}" ]; do
        scopes+=("${!variable}")
        variable=FORGEYARD_$((${#scopes[@]} + 1))_SCOPE
    done
    if [ ${#scopes[@]} = 0 ]; then
        echo "::error::this step cannot be fenced, so it does not run: the job holds no scope. Give the Forgeyard action a scope, and check that its step has succeeded"
        exit 117
    fi

    read -ra shared <<<"${FORGEYARD_FENCE_SHARED_SCOPES:-}"
    if [ "${FORGEYARD_FENCE:-}" = none ]; then # the last use of the action is shared
        shared+=("${scopes[@]}")
        read -ra scopes <<<"${FORGEYARD_FENCE_ORDINARY_SCOPES:-}"
    fi
    for scope in "${shared[@]}"; do
        wrappers+=("${run[@]}" --shared "--scope=$scope" --)
    done
    if [ ${#scopes[@]} != 0 ]; then
        wrappers+=("${run[@]}" "${scopes[@]/#/--scope=}" --)
    fi

    export FORGEYARD_FENCE_LOADED=true
    unset BASH_ENV
    if [ -n "${NODE_OPTIONS:-}" ]; then
        NODE_OPTIONS=${NODE_OPTIONS/"${FORGEYARD_NODE_OPTIONS:-}"/}
    fi

    mapfile -d '' step </proc/$$/cmdline || exit
    exec "${wrappers[@]}" "${step[@]}"
}

if [ -z "${FORGEYARD_FENCE_LOADED:-}" ]; then
    forgeyard_fence
fi
