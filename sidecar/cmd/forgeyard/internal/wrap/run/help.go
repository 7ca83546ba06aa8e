//go:build linux

package run

// runHelp, runExamples and the common flags fill the first screen. All else belongs in runHelpEnd.
const runHelp = `Run a command while this machine holds one or more scopes.`

const runExamples = `  Deploy with a script that sends its writes to the sidecar's URL for a provider:
    forgeyard run --scope acme/environment:prod --wait 30m -- \
      sh -c 'curl -X PUT -d v42 "$FORGEYARD_URL_PLANS/plans/prod"'

  Deploy with an unedited script, whose connections all go through the sidecar:
    forgeyard run --confine --scope acme/environment:prod -- ./deploy.sh

  Test on any free device with a label:
    forgeyard run --any model=pixel8 --wait 10m -- ./ui-tests`

const runHelpEnd = `More examples:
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
    forgeyard run --scope acme/environment:prod --scope acme/migration:billing --wait 1h -- ./migrate

The command's environment:
  FORGEYARD_SCOPE, FORGEYARD_LEASE, FORGEYARD_EPOCH   the scope, its lease and its epoch
  FORGEYARD_URL_<PROVIDER>     base URL of each provider; requests to it are fenced
  FORGEYARD_ADDR_<PROVIDER>    address for providers without HTTP: host:port, or the path of a socket
  FORGEYARD_HOLD_KEY           secret that the base URLs contain
  FORGEYARD_SLOTS              numbers of the granted units, for a scope with a capacity: "0 3"
  FORGEYARD_LABEL_<NAME>       each label of a device
  FORGEYARD_FENCE              what the epoch guards outside the base URLs: token, slot or none
  FORGEYARD_LINEAGE            lineage that runs inside this command belong to
  FORGEYARD_JOB_ID             id of the job, which other jobs of that lineage do not have
  FORGEYARD_SOCKET             socket of the sidecar
  FORGEYARD_DEADLINE_IN_MS     time from the start to the hard deadline, if the lease is never renewed
  FORGEYARD_2_SCOPE, FORGEYARD_2_URL_<PROVIDER>, ...  the same for the second --scope, and so on

Start and end:
  The command starts when all scopes are granted, in a process group of its own. The
  scopes are released after the command, and every process that it started, has ended.
  Processes that the command leaves behind get TERM after a second, then KILL after
  --kill-grace. After a cancel, each gets one signal and as much time as the command.
  After a cancel or a failure, their open connections have an unknown outcome. To keep
  a service running, let systemd start it: systemd-run COMMAND.

Confining the command:
  With --confine the command reaches only the providers of its scopes, also under their
  real names. The provider connect://* stands for every host and port. Any other address
  that the command tries is named on standard error. On a machine that allows no network
  namespace, the run exits with 117 before it waits.

Kubernetes controllers:
  A controller with leader election needs no run. Give the API server the key "leader" in
  the sidecar's providers, and start the controller with the kubeconfig that the sidecar writes.

Nested runs:
  A run inside another run shares the scopes that the outer run holds on this machine.
  It is rejected if the shared lease lacks one of its options, such as its --ordinal.
  If the inner run is on another machine, pass FORGEYARD_LINEAGE on. It is then rejected
  at once, since the two would wait for each other. Two runs side by side exclude each
  other, also inside a third one or with one --lineage.

Reopening a blocked scope:
  With --check, a run whose only obstacle is a blocked scope takes it to reconcile, and runs
  the check with the evidence on standard input. If the check exits with 0, the scope reopens
  and the command starts. The end of the check's output goes to the audit log. After any
  other end the scope stays blocked. An effect stays unknown, and its key is rejected, unless
  the check prints "succeeded ID" or "failed ID". The policy needs "check: allowed", and the
  last holder's node must have reported.

Signals:
  While the command runs, it receives HUP, INT, QUIT, TERM, USR1, USR2, ALRM, ABRT, PWR and
  WINCH. While ` + "`forgeyard run`" + ` waits for a scope, each of them but WINCH ends the wait.

  When ` + "`forgeyard run`" + ` itself is killed, all processes of the command are killed too, and
  the outcome of the command is unknown. It is also unknown when a signal other than HUP,
  INT, QUIT or TERM ended the command. With the policy ` + "`reconcile`" + `, the scope then stays
  blocked until somebody reopens it.

Losing the lease:
  When the sidecar cannot confirm the lease, it sends no new request to a provider. With
  --freeze-on-uncertain the command is also paused until the lease is confirmed again. The
  command gets TERM --kill-grace before the hard deadline, and KILL at the deadline. When a
  newer run replaces this one, or the authority ends the lease early, it gets TERM at once.

  If the sidecar has a session.grace, the command is paused instead. It continues if the lease
  is confirmed within the grace, and otherwise gets KILL without TERM. It has no grace with
  --no-grace, or while its job has another lease that cannot outlast the hard deadline.
  A run that would share a lease with a grace waits until that is confirmed, also without --wait.

Job log and status file:
  On GitHub Actions and GitLab CI the wait is a collapsed group of the log. Set
  FORGEYARD_JOB_LOG=plain for a log without such marks.

  --status-file contains scope, lease, epoch and reason as JSON. The reason is "waiting" or
  "running" until there is an exit code, and "ended" when the exit code is the command's.
  Its cause is the authority's own reason, such as "frozen" or "site-waits".
  A run that --skip-if-busy skips prints nothing, and has the reason "skipped".

Exit codes:
%s

With 113 to 118 and 130, the last line on standard error starts with "forgeyard:".`

// acquireHelp, acquireExamples and the common flags fill the first screen. All else belongs in acquireHelpEnd.
const acquireHelp = `Acquire scopes and exit, for a job whose steps are separate commands on one machine.`

const acquireExamples = `  In a shell script with set -e:
    eval "$(forgeyard acquire --scope acme/environment:prod --wait 30m --for 1h)"
    trap 'forgeyard release' EXIT
    forgeyard run --scope acme/environment:prod -- ./plan
    forgeyard run --scope acme/environment:prod -- ./apply

  In a step of GitHub Actions:
    forgeyard acquire --scope acme/environment:prod --wait 30m --for 1h --format github`

const acquireHelpEnd = `How long the lease lasts:
  The sidecar keeps the lease until ` + "`forgeyard release`" + `, until --for expires, or until the
  process of --pid ends. With the variables, an acquire with --scope extends the lease.

  A loan of devices needs no variables. It has --holder and --lineage, and is the whole
  command of ssh or of setsid -w. The same user extends it by repeating that command, with
  any --for. In a script or a CI job, a repeated --any asks for another device.

The following steps:
  ` + "`forgeyard acquire`" + ` prints the variables of ` + "`forgeyard run`" + `, and FORGEYARD_ACQUIRED. They
  hold no secret, unless --with-key adds the hold key and the base URLs.

  With these variables, ` + "`forgeyard run`" + ` and ` + "`forgeyard effect`" + ` work under the same lease and
  epoch, and exit with 115 once it has ended. Runs use the lease one at a time. A command
  without these two is not stopped when the lease ends.

Formats:
  shell    export lines for eval. After a failure, a line that makes eval fail too
  github   appends to the file $GITHUB_ENV. After a refusal, sets the output cause
  dotenv   NAME=value lines, for a dotenv report of GitLab
  json     one object, as with -o json

During an outage:
  If the sidecar has a session.grace, the lease outlasts an outage of the authority for that
  long. Writes through the sidecar, new steps under the lease and ` + "`forgeyard release`" + ` wait until
  it is confirmed. Other commands go on, also if the scope has another holder meanwhile.

Exit codes: 0 if the scopes are held. 113, 114, 116, 117, 118, 130 and 2 as for ` + "`forgeyard run`" + `.`
