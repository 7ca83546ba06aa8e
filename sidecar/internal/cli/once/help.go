//go:build linux

package once

const onceHelp = `Run a command for the first caller of a request, and give all other callers its result
and its exit code. Use it if a pipeline can be started again, or if two machines can
start the same release.

Two requests are the same if operation, subject and key are. So the key of a release is its
version, and not the number of a pipeline. The outcome is kept for 400 days, or as the policy
says. This is not a lock: if the command must not overlap with other requests, put
` + "`forgeyard run`" + ` around it.`

const onceExamples = `  Publish a release once, and have its address in any case. "Retry job" repeats a failure:
    address=$(forgeyard once --operation acme/release.publish --subject shop --key v1.4 --request "$COMMIT" --wait 10m --retry-failed -- \
      sh -c './publish shop 1.4 >&2 && echo registry/shop:1.4 >"$FORGEYARD_RESULT"')

  The same inside a run, which keeps other releases of the channel away:
    forgeyard run --confine --scope acme/release-channel:stable --wait 30m -- \
      forgeyard once --operation acme/release.publish --subject shop --key v1.4 --request "$COMMIT" -- ./publish shop 1.4`

const onceHelpEnd = `The command can write its result into the file that $FORGEYARD_RESULT names. The last
line counts. It is printed on standard output after the command has succeeded, and for
every retry of the request.

The exit code of the command decides what a retry of the request gets:
  0            success: the result, and exit code 0
  1 to 127     failure: the same exit code. With --retry-failed the command runs again
  124          unknown outcome: the command ran out of time, as timeout(1) reports it
  128+n        unknown outcome: signal n ended the command
  --unclear    unknown outcome: the codes that you list
The outcome is also unknown if the command was told to end, if it fails and leaves processes
behind, or if this process or its machine is lost while the command runs. Such a request is
not run again until an operator has checked it and used ` + "`forgeyard idempotency resolve`" + `.

Exit codes: that of the command, or of the one that ran before. With a last line that
starts with "forgeyard:",
  113          another process was still running the request after --wait
               (or could be running it, after a data loss of the authority)
  116          the sidecar or the authority did not respond; the command was not started
  117          refused, or the key belongs to another request; the command was not started
  118          the outcome is unknown; the command was not started. Also instead of 0, if the
               command was told to end or --unclear lists 0
  127          the command was not found or could not be started; the same key may try again
  130          interrupted before the command was started
  2            invalid arguments`
