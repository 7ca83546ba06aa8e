# A hidden job that holds scopes from before_script to the end of after_script. docs/ci.md explains it.
#
# That is only a lock. To fence a command too, write:
#   forgeyard run --scope acme/environment:prod -- ./deploy.sh
spec:
  inputs:
    name:
      description: The name of the hidden job, which other jobs extend
      default: .lease
    scope:
      description: The scopes, as tenant/kind:name, between spaces
      default: ""
    any:
      description: In place of scope, a selector for any free device, as model=pixel8,os!=13 or os in (14,15). One line for each device
      default: ""
    shared:
      description: Hold the scopes beside other shared jobs, and never beside an ordinary one. For jobs that do not deploy. A forgeyard run of the job then needs --shared too
      type: boolean
      default: false
    wait:
      description: The longest wait for the scopes
      default: 1h
    for:
      description: The longest time of the lease, at most 24h. By default it ends with the timeout of the job, after which GitLab runs no after_script
      default: ""
    ends-with-job:
      description: By default the lease ends 45 s after the job at the latest, and the script is stopped if the lease ends early. A job's own after_script has to call forgeyard renew. With true, a lost runner also gets the timed block. With false, nothing is stopped, and a lease without a release lasts until its time is over
      default: "" # no boolean, which could not be unset
    mode:
      description: What to do if the scopes are busy, as --mode of forgeyard run. With latest, this job replaces the waiting ones. By default the policy decides
      default: ""
    ordinal:
      description: The number of this build, such as $CI_PIPELINE_ID. It is recorded if the job succeeds, and jobs with a lower number are refused from then on
      default: ""
    flags:
      description: Further flags of forgeyard acquire, such as --operation=rollback. One on each line, without quotes. A flag that has an input is refused
      default: ""
---
"$[[ inputs.name ]]":
  # The inputs are variables, so that the shell never reads a branch name in them as code.
  variables:
    FORGEYARD_JOB_SCOPE: "$[[ inputs.scope ]]"
    FORGEYARD_JOB_ANY: "$[[ inputs.any ]]"
    FORGEYARD_JOB_WAIT: "$[[ inputs.wait ]]"
    FORGEYARD_JOB_FOR: "$[[ inputs.for ]]"
    FORGEYARD_JOB_ENDS_WITH_JOB: "is $[[ inputs.ends-with-job ]]" # GitLab rejects a variable that is only a boolean
    FORGEYARD_JOB_SHARED: "is $[[ inputs.shared ]]"
    FORGEYARD_JOB_MODE: "$[[ inputs.mode ]]"
    FORGEYARD_JOB_ORDINAL: "$[[ inputs.ordinal ]]"
    FORGEYARD_JOB_FLAGS: "$[[ inputs.flags ]]"
  before_script:
    - | # The input flags. The GitHub Action has the same rules, in flags.mjs and identity.mjs.
      forgeyard_list_flags() { # prints each as --name or --name=value
        printf '%s\n' "${FORGEYARD_JOB_FLAGS:-}" | sed -E 's/^[[:space:]]+//; s/[[:space:]]+$//; s/^(--[^=[:space:]]+)[[:space:]]+/\1=/; /^$/d'
      }
      forgeyard_find_flag() { # prints the last value of the flag $1
        forgeyard_list_flags | sed -n "s/^$1=//p" | tail -n 1
      }
      forgeyard_refuse_flag() { # $1 never has a value, because a link can have a password
        echo "forgeyard: flags: $1" >&2
        exit 2
      }
      forgeyard_check_flag() ( # $1 is the flag, and $2 its number
        name=${1%%=*}
        case $name in
          "" | [!-]* | - | -[!-]* | -- | ---* | *[!abcdefghijklmnopqrstuvwxyz-]*)
            forgeyard_refuse_flag "entry $2 must read --name, --name=value or --name value" ;;
          --scope | --any | --shared | --wait | --for | --ends-with-job | --mode | --ordinal)
            forgeyard_refuse_flag "$name is set by the component. Use the input ${name#--} instead" ;;
          --format | --with-key | --pid | --job-pid | --since | --socket | --config | --site | --output | --help)
            forgeyard_refuse_flag "$name is reserved for the component. Remove it" ;;
        esac
        case $1 in
          "$name") # a flag that lacks its value would take the next argument for it. As the last argument, it fails
            forgeyard acquire --help "$name" >/dev/null || forgeyard_refuse_flag "$name lacks its value, or is no flag of forgeyard acquire" ;;
          "$name=") forgeyard_refuse_flag "$name has an empty value. Give it one, or remove the line" ;;
          --override-freeze=*) ;; # free text
          "$name="--* | *[[:space:]]--*) forgeyard_refuse_flag "$name is followed by another flag. Put each flag on a line of its own" ;;
          --operation=[\"\']* | --lineage=[\"\']*) forgeyard_refuse_flag "$name has quotes, which would be a part of its value. Remove them" ;;
          --operation=[=[:space:]]* | --lineage=[=[:space:]]*) forgeyard_refuse_flag "$name has a space beside =, which would change its value. Remove the space" ;;
          --operation=*[[:space:]]"#"*) forgeyard_refuse_flag "$name has a comment, which would be a part of its value. Remove it" ;;
        esac
        case $1 in
          --keep-for=* | --if-kept | --if-kept=[!f]* | --heir | --heir=[!f]*)
            [ -n "$(forgeyard_find_flag --lineage)" ] || forgeyard_refuse_flag "$name needs --lineage with a name that all jobs of the pipeline share" ;;
        esac
      )
      forgeyard_make_holder() ( # prints a holder such as run:acme/shop/deploy-1912, within 200 bytes
        export LC_ALL=C
        project=$(printf %s "${CI_PROJECT_PATH:-gitlab}" | tr -cs 'A-Za-z0-9_./' - | tail -c 100)
        job=$(printf %s "${CI_JOB_NAME:-job}" | tr -cs 'A-Za-z0-9_./' - | cut -c 1-70)
        echo "run:$project/${job%-}-$CI_JOB_ID"
      )
    - |
      forgeyard_find_runner() ( # prints nothing in a container
        pid=$$
        while [ -r "/proc/$pid/comm" ] && [ "$(cat "/proc/$pid/comm")" != gitlab-runner ]; do
          pid=$(sed -n 's/^PPid:[[:space:]]*//p' "/proc/$pid/status")
        done
        if [ -r "/proc/$pid/comm" ]; then echo "$pid"; fi
      )
      forgeyard_can_stop_steps() { # false beside a forgeyard or a sidecar of 0.8. A sidecar that is down may be of that release
        case $(forgeyard sidecar abilities 2>/dev/null) in *job-steps*) ;; *) return 1 ;; esac
      }
      forgeyard_choose_tie() { # prints the flags with which the lease ends with the job. $1 is the shell of this script
        case "${FORGEYARD_JOB_ENDS_WITH_JOB:-is }" in
          "is " | is) ;;
          *[Tt]rue) echo --ends-with-job ;;
          *[Ff]alse) return 0 ;;
          *)
            echo "forgeyard: ends-with-job $FORGEYARD_JOB_ENDS_WITH_JOB, and must be true, false or empty" >&2
            return 2
            ;;
        esac
        if forgeyard_can_stop_steps; then echo "--job-pid=$1"; fi
      }
      forgeyard_acquire() ( # holds the scopes or devices until the job ends
        set -f -- "--lineage=gitlab-job-$CI_PROJECT_ID-$CI_JOB_ID" "--holder=$(forgeyard_make_holder)" # a later flag replaces these
        IFS='
      '
        number=0
        for flag in $(forgeyard_list_flags); do # before the scopes, so that a flag such as --units belongs to the first
          number=$((number + 1))
          forgeyard_check_flag "$flag" "$number" || exit
          set -- "$@" "$flag"
        done
        unset IFS
        limit=${FORGEYARD_JOB_FOR:-${CI_JOB_TIMEOUT:-21600}s}
        if [ -z "$FORGEYARD_JOB_FOR" ] && [ "${CI_JOB_TIMEOUT:-0}" -gt 86400 ]; then
          limit=24h
        elif [ -z "$FORGEYARD_JOB_FOR" ] && [ -n "${CI_JOB_STARTED_AT:-}" ]; then
          set -- "$@" "--since=$CI_JOB_STARTED_AT" # GitLab counts the timeout from the start of the job
        fi
        case "${FORGEYARD_JOB_SHARED:-false}" in *[Tt]rue) set -- "$@" --shared ;; esac
        if [ -n "$FORGEYARD_JOB_MODE" ]; then set -- "$@" "--mode=$FORGEYARD_JOB_MODE"; fi
        if [ -n "$FORGEYARD_JOB_ORDINAL" ]; then set -- "$@" "--ordinal=$FORGEYARD_JOB_ORDINAL"; fi
        for scope in $FORGEYARD_JOB_SCOPE; do set -- "$@" "--scope=$scope"; done
        IFS=$(printf '\n\t')
        for labels in $FORGEYARD_JOB_ANY; do set -- "$@" "--any=$labels"; done
        if [ -n "$forgeyard_tie" ]; then
          for flag in $forgeyard_tie; do set -- "$@" "$flag"; done
        elif [ -n "$forgeyard_runner" ]; then # the shell of this script ends before after_script
          set -- "$@" "--pid=$forgeyard_runner"
        else
          echo "forgeyard: this job cannot see the process of its runner. If the runner is killed, the lease can last for $limit. The input ends-with-job: true prevents that" >&2
        fi
        forgeyard acquire --format shell --with-key --wait "$FORGEYARD_JOB_WAIT" --for "$limit" "$@"
      )
      forgeyard_has_ended() { # kill -0 fails for another user's process, and succeeds for a zombie
        [ ! -d "/proc/$1" ] || grep -q '^State:.Z' "/proc/$1/status"
      }
      forgeyard_await_cancel() { # this shell would run a trap only after its command has ended
        trap ': >"$forgeyard_cancel_file"; exit' TERM
        if [ -z "$forgeyard_tie" ]; then
          while kill -0 $$; do sleep 1 & wait; done
          return
        fi
        until forgeyard_has_ended $$ || forgeyard_has_ended "${forgeyard_runner:-$$}"; do sleep 1 & wait; done
        # Under su, a cancel or a timeout kills only the outer shell, which is $$. A run under timeout(1) gets no
        # signal, and needs a moment to see that the script has outlived that shell.
        sleep 1 & wait
        if forgeyard_has_ended "$forgeyard_script"; then return; fi
        touch "$forgeyard_cancel_file" || true # first, because a run that finds no such file is no cleanup
        kill -TERM 0
      }
      forgeyard_cancel_file=${CI_PROJECT_DIR:-$PWD}/.forgeyard-cancel-$CI_JOB_ID
      forgeyard_runner=$(forgeyard_find_runner)
      forgeyard_script=$(exec sh -c 'echo $PPID') # $$ can be an outer shell
      forgeyard_tie=$(forgeyard_choose_tie "$forgeyard_script") || exit
      (forgeyard_await_cancel &) </dev/null >/dev/null 2>&1 # in a subshell, so that a `wait` of the job does not wait for it
      forgeyard_exports=$(forgeyard_acquire) || exit
      eval "$forgeyard_exports"
      unset forgeyard_exports
      if [ -n "$forgeyard_tie" ]; then
        export FORGEYARD_CANCEL_FILE="$forgeyard_cancel_file" # a run that notices a cancel first then stops the script
        forgeyard renew --pid "$forgeyard_script" || [ $? = 116 ] || exit 115 # with 116, the renewals wait for the sidecar
      fi
  after_script:
    - |
      forgeyard_find_flag() { # as in before_script, whose shell has ended
        printf '%s\n' "${FORGEYARD_JOB_FLAGS:-}" | sed -En "s/[[:space:]]+\$//; s/^[[:space:]]*$1(=|[[:space:]]+)//p" | tail -n 1
      }
      forgeyard_release() ( # also tells the sidecar how the job has ended
        cancel=${CI_PROJECT_DIR:-.}/.forgeyard-cancel-$CI_JOB_ID
        trap 'rm -f "$cancel"' EXIT
        case "${CI_JOB_STATUS:-}" in
          success) export FORGEYARD_JOB_RESULT=succeeded ;;
          failed) export FORGEYARD_JOB_RESULT=failed ;;
          canceled | timedout | terminated) export FORGEYARD_CANCELLED_AT=now ;;
        esac
        # Older runners call a cancelled job failed. A job that has succeeded has sent the signal itself.
        if [ -e "$cancel" ] && [ "${CI_JOB_STATUS:-}" != success ]; then
          export FORGEYARD_CANCELLED_AT="@$cancel"
        fi
        keep=$(forgeyard_find_flag --keep-for)
        if [ -n "$FORGEYARD_JOB_ORDINAL$keep" ] && [ "${CI_JOB_STATUS:-}" = success ]; then
          set -- --succeeded
        fi
        lineage=$(forgeyard_find_flag --lineage) # other jobs can have it too, but CI_JOB_ID tells their leases apart
        lineage=${lineage:-gitlab-job-$CI_PROJECT_ID-$CI_JOB_ID}
        if [ -z "${FORGEYARD_CANCELLED_AT:-}" ]; then # after a cancel, only the renewals of the script may keep the lease
          forgeyard renew --lineage "$lineage" 2>/dev/null || true # the release says what is wrong
        fi
        forgeyard release --lineage "$lineage" "$@"
      )
      forgeyard_release
