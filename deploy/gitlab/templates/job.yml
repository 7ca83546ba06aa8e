# A job whose script runs under one `forgeyard run`. docs/guides/pipelines.md explains it.
#
# Give the job further keys, such as stage, image or rules, under its name. Its before_script and after_script have no
# lease. A script under that name replaces the run, so the job then has no lease at all.
spec:
  inputs:
    name:
      description: The name of the job
    script:
      description: The commands that run under the lease, as in the script of a job
      type: array
    scope:
      description: The scopes, as tenant/kind:name, between spaces
      default: ""
    any:
      description: In place of scope, a selector for any free device, as model=pixel8,os!=13 or os in (14,15). One line for each device
      default: ""
    shared:
      description: Hold the scopes beside other shared jobs, and never beside an ordinary one. For jobs that do not deploy. A forgeyard run in the script then needs --shared too
      type: boolean
      default: false
    wait:
      description: The longest wait for the scopes. If it is empty, the job does not wait
      default: 1h
    mode:
      description: What to do if the scopes are busy, as --mode of forgeyard run. With latest, this job replaces the waiting ones. By default the policy decides
      default: ""
    ordinal:
      description: The number of this build, such as $CI_PIPELINE_ID, as --ordinal of forgeyard run. It keeps an older build from following a newer one
      default: ""
    flags:
      description: Further flags of forgeyard run, such as --operation=rollback or --confine. One on each line, without quotes. A flag that has an input is refused
      default: ""
---
"$[[ inputs.name ]]":
  # These inputs are variables, so that the shell never reads a branch name in them as code.
  variables:
    FORGEYARD_JOB_SCOPE: "$[[ inputs.scope ]]"
    FORGEYARD_JOB_ANY: "$[[ inputs.any ]]"
    FORGEYARD_JOB_SHARED: "is $[[ inputs.shared ]]" # GitLab rejects a variable that is only a boolean
    FORGEYARD_JOB_WAIT: "$[[ inputs.wait ]]"
    FORGEYARD_JOB_MODE: "$[[ inputs.mode ]]"
    FORGEYARD_JOB_ORDINAL: "$[[ inputs.ordinal ]]"
    FORGEYARD_JOB_FLAGS: "$[[ inputs.flags ]]"
  script:
    # This code shares its shell with before_script. So its names have a prefix, and it changes no option or trap.
    - |
      # Forgeyard prepares the run
      forgeyard_list_flags() { # prints each as --name or --name=value
        printf '%s\n' "${FORGEYARD_JOB_FLAGS:-}" | sed -E 's/^[[:space:]]+//; s/[[:space:]]+$//; s/^(--[^=[:space:]]+)[[:space:]]+/\1=/; /^$/d'
      }
      forgeyard_refuse_flag() { # $1 never has a value, because a link can have a password
        echo "forgeyard: flags: $1" >&2
        exit 2
      }
      forgeyard_check_flag() { # $1 is the flag, $2 its name, and $3 its number. The GitHub Action has these rules in flags.mjs
        case $2 in
          "" | [!-]* | - | -[!-]* | -- | ---* | *[!abcdefghijklmnopqrstuvwxyz-]*)
            forgeyard_refuse_flag "entry $3 must read --name, --name=value or --name value" ;;
          --scope | --any | --shared | --wait | --mode | --ordinal)
            forgeyard_refuse_flag "$2 is set by the component. Use the input ${2#--} instead" ;;
          --help) forgeyard_refuse_flag "$2 would pass the job without its script. Remove it" ;;
        esac
        case $1 in
          "$2") # a flag that lacks its value would take the next argument for it. As the last argument, it fails
            forgeyard run --help "$2" </dev/null >/dev/null || forgeyard_refuse_flag "$2 lacks its value, or is no flag of forgeyard run" ;;
          "$2=") forgeyard_refuse_flag "$2 has an empty value. Give it one, or remove the line" ;;
          --override-freeze=* | --check=*) ;; # free text
          "$2="--* | *[[:space:]]--*) forgeyard_refuse_flag "$2 is followed by another flag. Put each flag on a line of its own" ;;
          --operation=[\"\']* | --lineage=[\"\']*) forgeyard_refuse_flag "$2 has quotes, which would be a part of its value. Remove them" ;;
          --operation=[=[:space:]]* | --lineage=[=[:space:]]*) forgeyard_refuse_flag "$2 has a space beside =, which would change its value. Remove the space" ;;
          --operation=*[[:space:]]"#"*) forgeyard_refuse_flag "$2 has a comment, which would be a part of its value. Remove it" ;;
        esac
      }
      forgeyard_check_flags() ( # reads them from its standard input
        forgeyard_number=0
        while IFS= read -r forgeyard_flag; do
          forgeyard_number=$((forgeyard_number + 1))
          forgeyard_check_flag "$forgeyard_flag" "${forgeyard_flag%%=*}" "$forgeyard_number"
        done
      )
      forgeyard_make_holder() ( # prints a holder such as run:acme/shop/deploy-1912, within 200 bytes
        export LC_ALL=C
        forgeyard_project=$(printf %s "${CI_PROJECT_PATH:-gitlab}" | tr -cs 'A-Za-z0-9_./' - | tail -c 100)
        forgeyard_job=$(printf %s "${CI_JOB_NAME:-job}" | tr -cs 'A-Za-z0-9_./' - | cut -c 1-70)
        echo "run:$forgeyard_project/${forgeyard_job%-}-$CI_JOB_ID"
      )
      forgeyard_list_arguments() { # prints one on each line
        echo "--holder=$(forgeyard_make_holder)" # a later flag replaces it
        forgeyard_list_flags # before the scopes, so that a flag such as --units belongs to the first
        printf '%s\n' "${FORGEYARD_JOB_SCOPE:-}" | tr ' \t\r' '\n\n\n' | sed '/^$/d; s/^/--scope=/'
        printf '%s\n' "${FORGEYARD_JOB_ANY:-}" | sed '/^[[:space:]]*$/d; s/^/--any=/'
      }
      forgeyard_print_bash_state() ( # without the exported strings, which the run passes on, and some of which it changes
        forgeyard_special='BASH(_.*|OPTS|PID)?|DIRSTACK|EPOCH(REALTIME|SECONDS)|E?UID|FUNCNAME|GROUPS|HISTCMD|LINENO|PIPESTATUS|PPID|S?RANDOM|SHELLOPTS|_'
        shopt -p # first, because a function can need extglob
        { compgen -v | grep -vxF "$(compgen -e)"; compgen -A arrayvar; } | sort -u | grep -vxE "$forgeyard_special|forgeyard_.*" | while IFS= read -r forgeyard_name; do
          declare -p "$forgeyard_name"
        done
        declare -f
        alias -p
        printf '%s\n' "$forgeyard_error_trap"
      )
      forgeyard_print_sh_state() ( # sh cannot print its functions
        set +x # the value of a variable can look like an export
        eval "$(export -p | sed -n 's/^export \([A-Za-z_][A-Za-z0-9_]*\).*/command unset \1/p')"
        unset EPOCHREALTIME EPOCHSECONDS FUNCNAME LINENO PPID RANDOM
        set
      )
      forgeyard_print_script() { # prints what before_script has defined, and then the standard input
        if [ -n "${BASH_VERSION:-}" ]; then forgeyard_print_bash_state || true; else forgeyard_print_sh_state || true; fi
        echo "trap 'exit 143' TERM" # as under the runner, the shell waits for its command after a cancel
        echo 'trap : PIPE' # the log dies with the runner, and the shell has to outlive its own "Terminated"
        set +o
        case $forgeyard_options in *e*) echo 'set -e' ;; esac # bash turns that off in a substitution
        # The runner's echo of the delimiter would hide the exit code of a last line such as `./deploy.sh && ./check.sh`.
        sed '${/FORGEYARD_END_OF_SCRIPT/d;}' || echo 'exit 1'
      }
      forgeyard_run() { # no subshell and no exec, so that this shell waits for the run, and then runs its traps
        forgeyard_options=$-
        forgeyard_list_flags | forgeyard_check_flags || exit
        while IFS= read -r forgeyard_argument; do set -- "$@" "$forgeyard_argument"; done <<END
      $(forgeyard_list_arguments)
      END
        case ${FORGEYARD_JOB_SHARED:-} in *[Tt]rue) set -- "$@" --shared ;; esac
        if [ -n "${FORGEYARD_JOB_WAIT:-}" ]; then set -- "$@" "--wait=$FORGEYARD_JOB_WAIT"; fi
        if [ -n "${FORGEYARD_JOB_MODE:-}" ]; then set -- "$@" "--mode=$FORGEYARD_JOB_MODE"; fi
        if [ -n "${FORGEYARD_JOB_ORDINAL:-}" ]; then set -- "$@" "--ordinal=$FORGEYARD_JOB_ORDINAL"; fi
        # With -p, bash does not read BASH_ENV again, which could undo what before_script has set.
        if [ -n "${BASH_VERSION:-}" ]; then set -- "$@" -- "$BASH" -p; else set -- "$@" -- sh; fi
        # The variables can be secrets, so the script is neither an argument nor a file that could stay behind.
        set -- "$@" -c 'forgeyard_script=$(cat) || exit; exec </dev/null; unset FORGEYARD_WHOLE_JOB; eval "$forgeyard_script"'
        # With this variable, the run ends with its runner, and fails if its release fails.
        FORGEYARD_WHOLE_JOB=true forgeyard run "$@" <<END || exit
      $(forgeyard_print_script)
      END
      }
      if [ -n "${BASH_VERSION:-}" ]; then forgeyard_error_trap=$(trap -p ERR); fi # a function cannot see that trap
    # The runner writes an echo before each item, and joins them all into one script. So this here-document gets the
    # commands as the runner would have run them.
    - forgeyard_run <<'FORGEYARD_END_OF_SCRIPT'
    - $[[ inputs.script ]]
    - FORGEYARD_END_OF_SCRIPT
