#!/bin/bash
# Starts a bash step again under `forgeyard run --confine`. Bash reads this file as BASH_ENV, before the script
# of the step. fence.mjs does the same for Node.js, and gives the reasons.

forgeyard_fence() {
    local prefix=FORGEYARD_ number=1 scope fence shared=() ordinary=() earlier_sets set scopes step wrappers=()
    local run=(forgeyard run --confine --wait="${FORGEYARD_FENCE_WAIT:-1m}")
    if [ -z "${FORGEYARD_SCOPE:-}" ]; then
        echo "::error::this step cannot be fenced, so it does not run: the job holds no scope. Give the Forgeyard action a scope, and check that its step has succeeded"
        exit 117
    fi

    while true; do # over the scopes of the last use of the action
        scope=${prefix}SCOPE
        fence=${prefix}FENCE
        if [ -z "${!scope:-}" ]; then
            break
        elif [ "${!fence:-}" = none ]; then
            shared+=("${!scope}")
        else
            ordinary+=("${!scope}")
        fi
        number=$((number + 1))
        prefix=FORGEYARD_${number}_
    done
    if [ ${#ordinary[@]} = 0 ]; then
        read -ra ordinary <<<"${FORGEYARD_FENCE_ORDINARY_SCOPES:-}"
    fi

    read -ra earlier_sets <<<"${FORGEYARD_FENCE_SHARED_SCOPES:-}"
    for set in "${earlier_sets[@]}"; do
        IFS=, read -ra scopes <<<"$set"
        wrappers+=("${run[@]}" --shared "${scopes[@]/#/--scope=}" --)
    done
    if [ ${#shared[@]} != 0 ]; then
        wrappers+=("${run[@]}" --shared "${shared[@]/#/--scope=}" --)
    fi
    if [ ${#ordinary[@]} != 0 ]; then
        wrappers+=("${run[@]}" "${ordinary[@]/#/--scope=}" --)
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
