//go:build linux

package effect

const effectHelp = `Run a command whose effect the proxy of the sidecar does not see, such as a git push or
an installation on a device, and record its outcome.

Use it inside ` + "`forgeyard run`" + `. The sidecar writes the intent to disk before the command
starts, and refuses the effect when the scope is not held. The scope is released after
the effect has an outcome.

An effect that starts in an outage of the authority waits for up to session.grace,
until the lease is confirmed. A command that is running pauses and continues with the run
around it. After ` + "`forgeyard acquire`" + ` alone, it gets TERM and KILL by the hard deadline.`

const effectExamples = `  Push a tag inside a run. Pushing it again is safe, so the same run may repeat it:
    forgeyard run --scope acme/release-channel:stable -- sh -c '
      ./build && forgeyard effect --provider git --operation push --key "v$VERSION" --retry-safety idempotent -- git push origin "v$VERSION"'

  Name the exit codes with which curl has sent nothing (without --location and --retry):
    forgeyard effect --provider shop --operation order --key "order-$ORDER" --failed 2-7,35,58-60 -- \
      curl --fail -d @order.json https://shop.example.com/orders

  Upgrade a chart. After a failure an operator has to check the cluster:
    forgeyard effect --provider helm --operation upgrade -- helm upgrade shop ./chart`

const effectHelpEnd = `Exit code of the command, and outcome of the effect:
  0            succeeded. The same command with the same --key is not run again, and another
               command with this key is refused. This holds for one scope on one machine; use
               ` + "`forgeyard once`" + ` for several machines
  --failed     failed. Nothing was done, so the effect may be repeated
  any other    unknown. Part of the work may have been done
A command that was ended by a signal, or because the scope was lost, has an unknown outcome.
So has one that fails and leaves processes behind, which are ended.

A later run does not repeat an unknown effect. With the policy ` + "`reconcile`" + `, it keeps the
scope blocked until somebody reopens it. With other policies, check the service and then
continue with a new key.

The command's environment, beside that of the run:
  FORGEYARD_EFFECT         id of the effect
  FORGEYARD_EFFECT_TOKEN   the same for every attempt, for providers that recognise retries
  FORGEYARD_EFFECT_SCOPE, FORGEYARD_EFFECT_EPOCH   scope and epoch that fence the effect

Exit codes: that of the command or, with a last line that starts with "forgeyard:",
  114, 115     the scope was lost; the command was ended or not started
  116          the sidecar or the authority did not respond; the command was not started
  117          the effect was refused; the command was not started
  118          the command was told to end and ended with 0, so its outcome is unknown
  127          the command was not found or could not be started
  130          interrupted before the command was started
  2            invalid arguments`
