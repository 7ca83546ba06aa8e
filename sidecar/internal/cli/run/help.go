package run

// runHelp, runExamples and the common flags fill the first screen. All else belongs in runHelpEnd.
const runHelp = `Run a command while this machine holds one or more scopes.`

const runExamples = `  Deploy with an unedited script. The sidecar fences each of its connections:
    forgeyard run --scope acme/environment:prod --wait 30m -- ./deploy.sh

  Test on any free device with a label:
    forgeyard run --any model=pixel8 --wait 10m -- ./ui-tests`

const runHelpEnd = `More examples:
  Migrate while holding both the environment and the database:
    forgeyard run --scope acme/environment:prod --scope acme/migration:billing -- ./migrate

  Plan now and apply later, on any machine, with nobody in between:
    forgeyard run --scope acme/environment:prod --lineage pipeline-77 --keep-for 2h -- ./plan
    forgeyard run --scope acme/environment:prod --lineage pipeline-77 --if-kept -- ./apply

  On macOS or Windows, hold the scope through the sidecar of a Linux machine:
    forgeyard run --via ci@gate.example.com --scope acme/environment:app-store -- ./release.sh

  From cron, skip the backup without a mail while the last one still runs:
    forgeyard run --scope acme/environment:backup --skip-if-busy --busy-exit-code 0 -- ./backup

Lock and fence:
  The command starts when all scopes are granted. They are released when the command, and
  every process that it started, has ended. If the lease is lost, the command is stopped.

  On an environment, infra-env, merge-target, release-channel or migration, the sidecar passes
  each TCP connection of the command, and only while the lease is valid. So it does on a device,
  unless the inventory lists that for this node alone. Where that fence cannot start, the run
  exits with 117. --confine is stricter: the command reaches only providers. With --lock-only,
  and on other scopes without --confine, the run is only a lock, unless the command writes to
  $FORGEYARD_URL_<PROVIDER>.

The command's environment:
  FORGEYARD_SCOPE, FORGEYARD_LEASE and FORGEYARD_EPOCH have the scope, its lease and its epoch.
  The epoch is empty under a shared lease.

The manual has all variables, signals, nested runs and the loss of a lease in docs/reference/runs.md.

Exit codes:
%s

With 113 to 118 and 130, the last line on standard error starts with "forgeyard:".`

// acquireHelp, acquireExamples and the common flags fill the first screen. All else belongs in acquireHelpEnd.
const acquireHelp = `Acquire scopes and exit, for a job whose steps are separate commands on one machine.`

const acquireExamples = `  In a shell script with set -e:
    eval "$(forgeyard acquire --scope acme/environment:prod --wait 30m --for 1h)"
    trap 'forgeyard release' EXIT
    trap 'export FORGEYARD_CANCELLED_AT=now; exit 143' INT TERM
    forgeyard run --scope acme/environment:prod -- ./plan
    forgeyard run --scope acme/environment:prod -- ./apply

  In a step of GitHub Actions:
    forgeyard acquire --scope acme/environment:prod --wait 30m --for 1h --format github`

const acquireHelpEnd = `How long the lease lasts:
  The sidecar keeps the lease until ` + "`forgeyard release`" + `, until --for expires, or until the
  process of --pid ends. With the variables, an acquire with --scope extends the lease.

  With --job-pid, an early end of the lease stops the running step. With --ends-with-job, a
  lost runner gets the timed block, if the policy has one. With either and without --pid,
  the lease ends after 40 s unless a script calls ` + "`forgeyard renew`" + `.

  A loan of devices needs no variables. It has --holder and --lineage, and is the whole
  command of ssh or of setsid -w. The same user extends it by repeating that command, with
  any --for. In a script or a CI job, a repeated --any asks for another device.

The following steps:
  ` + "`forgeyard acquire`" + ` prints the variables of ` + "`forgeyard run`" + `, and FORGEYARD_ACQUIRED. They
  hold no secret, unless --with-key adds the hold key and the base URLs. If their output is
  closed during the wait, as when ssh ends, the request leaves the queue.

  With these variables, ` + "`forgeyard run`" + ` and ` + "`forgeyard effect`" + ` work under the same lease and
  epoch, and exit with 115 once it has ended. Runs use the lease one at a time. A command
  without these two is not stopped when the lease ends. Only a step under
  ` + "`forgeyard run`" + ` can be fenced without an edit. Other steps have only a lock.

Formats:
  shell    export lines for eval. After a failure, a line that makes eval fail too
  github   appends to the file $GITHUB_ENV. After a refusal, sets the output cause
  dotenv   NAME=value lines, for a dotenv report of GitLab
  json     one object, as with -o json

During an outage:
  The lease outlasts an outage of the authority for the session.grace of the sidecar.
  Writes through the sidecar, new steps under the lease and ` + "`forgeyard release`" + ` wait until
  it is confirmed. Other commands go on, also if the scope has another holder meanwhile.

Exit codes: 0 if the scopes are held. 113, 114, 116, 117, 118, 130 and 2 as for ` + "`forgeyard run`" + `.`
