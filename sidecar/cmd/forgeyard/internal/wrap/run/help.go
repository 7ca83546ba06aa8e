//go:build linux

package run

const runHelp = `Run a command while this machine holds one or more scopes.

The command starts when all scopes are granted, in a process group of its own. The
scopes are released after the command, and every process that it started, has ended.`

const runExamples = `  Deploy, and wait up to 30 minutes for a running deployment:
    forgeyard run --scope acme/environment:prod --wait 30m -- ./deploy

  From cron, skip the backup without a mail while the last one still runs:
    forgeyard run --scope acme/environment:backup --skip-if-busy --busy-exit-code 0 -- ./backup

  Build a preview of the newest push, and replace an older build:
    forgeyard run --scope "$(forgeyard group acme project=shop branch=$BRANCH)" \
      --mode cancel-previous --wait 5m -- make preview

  Test on a device that was reserved in a pool. The slot is the number of the device:
    forgeyard run --scope acme/device:boards --reservation $RESERVATION --wait 10m -- \
      sh -c './flash board-$FORGEYARD_SLOTS'

  Plan now and apply later, on any machine, with nobody in between:
    forgeyard run --scope acme/environment:prod --lineage pipeline-77 --keep-for 2h -- ./plan
    forgeyard run --scope acme/environment:prod --lineage pipeline-77 --if-kept -- ./apply

  Migrate while holding both the environment and the database:
    forgeyard run --scope acme/environment:prod --scope acme/migration:billing --wait 1h -- ./migrate`

const runHelpEnd = `The command's environment:
  FORGEYARD_SCOPE, FORGEYARD_LEASE, FORGEYARD_EPOCH   the scope, its lease and its epoch
  FORGEYARD_URL_<PROVIDER>     base URL of each provider; requests to it are fenced
  FORGEYARD_ADDR_<PROVIDER>    address for providers without HTTP: host:port, or the path of a socket
  FORGEYARD_HOLD_KEY           secret that the base URLs contain
  FORGEYARD_SLOTS              numbers of the granted units, for a scope with a capacity: "0 3"
  FORGEYARD_FENCE              what the epoch guards outside the base URLs: token, slot or none
  FORGEYARD_LINEAGE            lineage that runs inside this command belong to
  FORGEYARD_JOB_ID             id of the job, which other jobs of that lineage do not have
  FORGEYARD_SOCKET             socket of the sidecar
  FORGEYARD_DEADLINE_IN_MS     time from the start to the hard deadline, if the lease is never renewed
  FORGEYARD_2_SCOPE, FORGEYARD_2_URL_<PROVIDER>, ...  the same for the second --scope, and so on

A run inside another run shares the scopes that the outer run holds on this machine. On
another machine, pass FORGEYARD_LINEAGE on: the inner run is then refused at once, since
the two would wait for each other. Two runs side by side exclude each other, also inside
a third one or with one --lineage. An inner run is refused if the shared lease lacks one
of its options, such as its --ordinal.

With --confine the command reaches the addresses above and its own loopback, and nothing
else. What it tries besides is named on standard error. A machine that allows no network
namespace ends the run with 117, before it waits.

With --check, a run whose only obstacle is a blocked scope takes it to reconcile, and runs
the check with the evidence on standard input. Exit code 0 reopens the scope, with the end of
the output in the audit log, and the command starts. An effect stays unknown, and its key
refused, unless the check prints "succeeded ID" or "failed ID". After any other end the scope
stays blocked. The policy needs "check: allowed", and the last holder's node must have reported.

While the command runs, it receives HUP, INT, QUIT, TERM, USR1, USR2, ALRM, ABRT, PWR and
WINCH. While ` + "`forgeyard run`" + ` waits for a scope, each of them but WINCH ends the wait.

On GitHub Actions and GitLab CI the wait is a collapsed group of the log. Set
FORGEYARD_JOB_LOG=plain for a log without such marks.

When the sidecar cannot confirm the lease, it sends no new request to a provider. With
--freeze-on-uncertain the command is also paused until the lease is confirmed again. The
command gets TERM --kill-grace before the hard deadline, and KILL at the deadline. When a
newer run replaces this one, or the authority ends the lease early, it gets TERM at once.

If the sidecar has a session.grace, the command is paused instead. It continues if the lease
is confirmed within the grace, and otherwise gets KILL without TERM. It has no grace with
--no-grace, or while its job has another lease that cannot outlast the hard deadline.
A run that would share a lease with a grace waits until that is confirmed, also without --wait.

Processes that the command leaves behind get TERM after a second, then KILL after
--kill-grace. After a cancel, each gets one signal and as much time as the command.
When ` + "`forgeyard run`" + ` itself is killed, all processes of the command are killed
too, and the outcome of the command is unknown. It is also unknown when a signal other than
HUP, INT, QUIT or TERM ended the command. With the policy ` + "`reconcile`" + `, the scope then
stays blocked until an operator resolves it.

Exit codes:
%s

With 113 to 118 and 130, the last line on standard error starts with "forgeyard:".
A run that --skip-if-busy skips prints nothing, and has the reason "skipped".
--status-file contains scope, lease, epoch and reason as JSON. The reason is "waiting" or
"running" until there is an exit code, and "ended" when the exit code is the command's.
Its cause is the authority's own reason, such as "frozen" or "site-waits".`
