package confine_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/guard/guardtest"
)

// cancels_test.go varies the step at which a script ends. This file varies what ends it, and on which runner.

const (
	// statedTime is longer than a slow cancel and a freeze of the machine together.
	statedTime = 20 * time.Second
	// remoteWorkTime is how long the remote work outlasts the beginning of an interruption.
	remoteWorkTime = statedTime - time.Second

	runnersAtOnce = 14
)

// deployment is a script of testdata/scripts/release.sh, and the remote step during which it is interrupted.
type deployment struct{ script, step string }

var (
	rsyncAndRestart = deployment{"rsync_with_rollback", "restart"}
	pushToHook      = deployment{"git_push", "post-receive"}
	terraformApply  = deployment{"terraform_apply", "provision"}
	maintenance     = deployment{"psql_through_tunnel", "backfill"}
	polledRollout   = deployment{"polled_rollout", "rollout"}
)

// interruption is a way in which a job does not end by itself.
type interruption struct {
	name      string
	startJob  func(r *runner, run string)
	interrupt func(*runner)
}

var (
	gitHubCancel  = interruption{"github-cancel", (*runner).startOnGitHub, (*runner).cancelOnGitHub}
	gitLabCancel  = interruption{"gitlab-cancel", (*runner).startOnGitLab, (*runner).cancelOnGitLab}
	jenkinsCancel = interruption{"jenkins-cancel", (*runner).startOnJenkins, (*runner).cancelOnJenkins}
	stepKill      = interruption{"kill", (*runner).startOnGitHub, (*runner).killStep}
	sidecarCrash  = interruption{"sidecar-crash", (*runner).startOnGitHub, (*runner).crashSidecar}
	shutdown      = interruption{"shutdown", (*runner).startOnGitHub, (*runner).shutDown}
	lostMachine   = interruption{"lost-machine", (*runner).startOnGitHub, (*runner).powerOff}
)

// trial is one interrupted deployment, with a job that waits behind it on another machine.
type trial struct {
	deployment
	by              interruption
	on              runnerKind
	usesActionScope bool

	// The results are zero if the trial was skipped or broke off. Both times count from the interruption.
	outcome    trialOutcome
	workLasted time.Duration
	nextWaited time.Duration
}

func (c *trial) String() string { return fmt.Sprintf("%s/%s/%s", c.by.name, c.on, c.script) }

type trialOutcome string

const (
	reopenedByTime trialOutcome = "reopened after the time"
	jobFinished    trialOutcome = "the job went on to its end"
	freedEarly     trialOutcome = "freed without the time"
	overlapped     trialOutcome = "overlap"
	neededOperator trialOutcome = "needed an operator"
)

// listTrials returns all 70 only in the long form. The short form has each interruption and each deployment on
// both kinds of runner. On GitHub, the Action holds the scope in every second trial.
func listTrials() (trials []*trial) {
	deployments := []deployment{polledRollout, rsyncAndRestart, pushToHook, terraformApply, maintenance}
	rounds := 1
	if os.Getenv("LONG") != "" {
		rounds = len(deployments)
	}
	pair := 0
	for _, by := range []interruption{gitHubCancel, gitLabCancel, jenkinsCancel, stepKill, sidecarCrash, shutdown, lostMachine} {
		for _, on := range []runnerKind{permanentRunner, hostedRunner} {
			needsConfinedLease := by.name == lostMachine.name && on == permanentRunner
			for round := range rounds {
				trials = append(trials, &trial{
					deployment:      deployments[(pair+round)%len(deployments)],
					by:              by,
					on:              on,
					usesActionScope: (pair+round)%2 == 1 && !needsConfinedLease,
				})
			}
			pair++
		}
	}
	return trials
}

func TestInterruptions_NeedNoOperatorAndCauseNoOverlap(t *testing.T) {
	m := enterTeamWithRunners(t)
	if m == nil {
		return
	}
	trials := listTrials()
	runSideBySide(t, runnersAtOnce, trials, func(t *testing.T, c *trial) {
		allowed := []trialOutcome{reopenedByTime}
		if c.by.name == sidecarCrash.name {
			allowed = append(allowed, jobFinished)
		}
		logs := m.runTrial(t, c)
		require.Contains(t, allowed, c.outcome, logs)
	})
	t.Log("\n" + formatTrials(trials))
	require.NotContains(t, m.run("forgeyard", "blocked", "-o", "json"), string(usualPolicy))
}

// A limit: the lease of the Action also covers steps without a fence, and a permanent runner may only be cut off.
func TestLostPermanentRunner_NeedsAnOperatorIfTheActionHoldsTheScope(t *testing.T) {
	m := enterTeamWithRunners(t)
	if m == nil {
		return
	}
	c := &trial{deployment: rsyncAndRestart, by: lostMachine, on: permanentRunner, usesActionScope: true}
	logs := m.runTrial(t, c)
	require.Equal(t, neededOperator, c.outcome, logs)
}

// This is the control: it shows that a trial finds both an overlap and a block.
func TestInterruptions_OverlapOrBlockUnderConnections(t *testing.T) {
	m := enterTeamWithRunners(t)
	if m == nil {
		return
	}
	require.NoError(t, m.authority.Stop())
	m.run("sed", "-i", "s/reopen_covers: interruptions/reopen_covers: connections/; s/^  version: 1/  version: 2/", authorityConfig)
	m.startAuthority()

	cancelled := &trial{deployment: polledRollout, by: gitHubCancel, on: permanentRunner}
	crashed := &trial{deployment: rsyncAndRestart, by: sidecarCrash, on: permanentRunner}
	lost := &trial{deployment: pushToHook, by: lostMachine, on: hostedRunner}
	want := map[*trial]trialOutcome{cancelled: overlapped, crashed: neededOperator, lost: neededOperator}
	trials := []*trial{cancelled, crashed, lost}
	runSideBySide(t, runnersAtOnce, trials, func(t *testing.T, c *trial) {
		logs := m.runTrial(t, c)
		require.Equal(t, want[c], c.outcome, logs)
	})
	t.Log("\n" + formatTrials(trials))
}

func enterTeamWithRunners(t *testing.T) *machine {
	requireProgram(t, "node")
	m := enterTeam(t, "--reopen-after", statedTime.String(), "--host", "localhost,127.0.0.1,"+authorityAddress)
	if m != nil {
		m.installRunnerFiles()
	}
	return m
}

// runTrial sets the results of c, and returns the logs of both jobs.
func (m *machine) runTrial(t *testing.T, c *trial) (logs string) {
	r := m.startRunner(t, c.on)
	r.usesActionScope = c.usesActionScope
	if c.deployment == terraformApply {
		// The user ci may have no access to the folder of the program.
		r.run(r.formatEnter("sh", "-ec", `touch "$1"; mount --bind "$0" "$1"`, guardtest.Terraform(t), r.folder+"/terraform")...)
	}
	endWork := r.holdAt(c.step)
	c.by.startJob(r, fmt.Sprintf("forgeyard run --confine --scope %s --wait 30m -- /srv/scripts/release %s", r.ownScope(), c.script))
	next := r.queueNextJob()
	if c.deployment == polledRollout {
		r.waitUntil("the script is between two polls", r.isBetweenPolls)
	}

	interrupted := time.Now()
	time.AfterFunc(remoteWorkTime, endWork)
	c.by.interrupt(r)
	r.waitUntil("the job has ended", r.hasEnded)
	if c.on == hostedRunner {
		r.powerOff()
	}
	next.waitUntil("the next job has ended", next.hasEnded)
	r.waitUntil("the remote work is over", func() bool { return r.readChangeTime("hold-at").IsZero() })

	c.workLasted = r.readChangeTime("started").Sub(interrupted)
	if next.Err() == nil {
		c.nextWaited = next.readStartTime().Sub(interrupted)
	}
	c.outcome = judgeTrial(r.job, next, c.nextWaited)
	return fmt.Sprintf("%s:\n%s\nthe next job:\n%s", r.name, r.Tail(), next.Tail())
}

// judgeTrial compares with the planned end of the remote work, because a freeze of the machine can delay the real one.
func judgeTrial(first, next *job, nextWaited time.Duration) trialOutcome {
	switch {
	case next.Err() != nil:
		awaitExit(next, ending{exitCode: exitBlocked})
		return neededOperator
	case nextWaited < remoteWorkTime:
		return overlapped
	case strings.Contains(poll.ReadText(next.Log), "was reopened without a check"):
		return reopenedByTime
	case first.Err() == nil:
		return jobFinished
	}
	return freedEarly
}

// isBetweenPolls reports whether the last connection is too old to count as cancelled, and the next one is further
// away than a freeze of the machine.
func (j *job) isBetweenPolls() bool {
	age := time.Since(j.readChangeTime("rollout-state"))
	return age > 2*time.Second && age < 3*time.Second
}

// readChangeTime returns the zero time if the job's folder has no such file.
func (j *job) readChangeTime(name string) time.Time {
	info, err := os.Stat(filepath.Join(j.folder, name))
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

func formatTrials(trials []*trial) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "interruption\trunner\tscript\tremote work ended\tnext job started\toutcome")
	for _, c := range trials {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\n", c.by.name, c.on, c.script, formatDelay(c.workLasted), formatDelay(c.nextWaited), c.outcome)
	}
	table.Flush()
	return text.String()
}

func formatDelay(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return fmt.Sprintf("%+.1f s", d.Seconds())
}
