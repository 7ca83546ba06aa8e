package runners_test

import (
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// This file has the table of all ways to run a job, and of its endings. wayscell_test.go has one cell of it.
// To count the wrong cells of the previous release:
//
//	go test -run TestWays ./e2e/suites/runners -args -previous-release

const (
	// cellTimeout bounds each wait of a cell.
	cellTimeout = 40 * time.Second
	// silentJobTimeout is for a job that nothing releases. Its lease outlasts its renewals, or its permit.
	silentJobTimeout = 75 * time.Second
	// shortPodGrace is for a command that only the deletion of its pod ends.
	shortPodGrace = 6 * time.Second
	// longPodGrace outlasts a cell, so that the deletion hides no missed cancel.
	longPodGrace = time.Hour
	// cellsAtOnce is far above the number of cores, because a cell mostly waits.
	cellsAtOnce = 20
)

// standIn is a CI system, with the signals that make it cancel a job and time it out.
type standIn struct {
	name            string
	gitLab          *executor // nil for GitHub
	cancel, timeOut syscall.Signal
}

func listStandIns() []standIn {
	all := []standIn{{name: "github", cancel: syscall.SIGINT, timeOut: syscall.SIGUSR2}}
	kubernetes := executor{"kubernetes", []string{"-executor=kubernetes"}}
	for _, e := range []executor{plainShell, packagedShell, docker, kubernetes} {
		all = append(all, standIn{name: e.name, gitLab: &e, cancel: cancelJob, timeOut: dropJob})
	}
	return all
}

// way is how a job gets its scope.
type way string

const (
	localRun way = "run"
	viaRun   way = "via"
	action   way = "action"
	// fencedAction has a scope that deploys, so its step joins the job's network.
	fencedAction way = "fenced-action"
	component    way = "component"
	// oldComponent is a copy of the hidden job of 0.9.
	oldComponent way = "hidden-job"
)

func (s standIn) listWays() []way {
	if s.gitLab == nil {
		return []way{localRun, viaRun, action, fencedAction}
	}
	return []way{localRun, viaRun, component, oldComponent}
}

// jobEndings are the rows. The slowest comes first.
var jobEndings = []struct {
	name string
	play func(*cell)
}{
	{"timeout", func(c *cell) {
		c.podGrace = shortPodGrace // a pod gets no signal at a timeout
		c.startWork()
		next := c.queueNext(silentJobTimeout)
		c.job.signal(c.on.timeOut)
		c.requireNoOverlap(next)
	}},
	{"cancel-while-running", func(c *cell) {
		c.startWork()
		next := c.queueNext(cellTimeout)
		c.job.signal(c.on.cancel)
		c.requireNoOverlap(next)
	}},
	{"cancel-while-waiting", func(c *cell) {
		holder := c.startHolder()
		c.startJob()
		c.await("the job waits", c.hasWaiter)
		c.job.signal(c.on.cancel)
		c.await("the cancelled job has left the queue", func() bool { return !c.hasWaiter() })
		holder.finishWork(0)
		c.requireNoOverlap(c.startNext(cellTimeout))
		require.Zero(c.t, c.countEvents(startEvent), "the cancelled job has started its command")
	}},
	{"replaced", func(c *cell) {
		c.startWork()
		c.requireNoOverlap(c.startReplacement())
	}},
	{"force-release", func(c *cell) {
		c.startWork()
		next := c.queueNext(cellTimeout)
		c.forceRelease(c.team.readEpoch(c.t, c.scope))
		c.requireNoOverlap(next)
	}},
	{"cancel-and-replaced", func(c *cell) {
		c.startWork()
		c.cancelBesideOtherEnding()
		c.requireNoOverlap(c.startReplacement())
	}},
	{"cancel-and-force-release", func(c *cell) {
		c.startWork()
		next := c.queueNext(cellTimeout)
		epoch := c.team.readEpoch(c.t, c.scope)
		c.cancelBesideOtherEnding()
		c.forceRelease(epoch)
		if c.way == oldComponent && c.on.name != docker.name {
			// The cancel kills the script first. The command then descends from none, so the sidecar spares it.
			next.awaitExit()
			require.Contains(c.t, []int{0, overlapCode}, next.cmd.ProcessState.ExitCode())
			return
		}
		c.requireNoOverlap(next)
	}},
	{"success", func(c *cell) { c.playOwnEnd(0) }},
	{"failure", func(c *cell) { c.playOwnEnd(3) }},
}

// cancelBesideOtherEnding allows for the Docker executor. It signals the command itself, before any process that
// could tell Forgeyard of that.
func (c *cell) cancelBesideOtherEnding() {
	if c.on.name == docker.name {
		c.unseenTerms = 1
	}
	c.job.signal(c.on.cancel)
}

func (c *cell) playOwnEnd(code int) {
	c.startWork()
	next := c.queueNext(cellTimeout)
	c.job.finishWork(code)
	c.requireNoOverlap(next)
	require.Equal(c.t, code == 0, c.awaitSuccess())
	require.Zero(c.t, c.countEvents(termEvent), "a healthy job got a signal")
}

func TestWays_ObeyTheSameRules(t *testing.T) {
	t.Parallel()
	m := newWaysTeam(t)
	slots := make(chan struct{}, cellsAtOnce)
	var cells sync.WaitGroup
	for _, row := range jobEndings {
		for _, on := range listStandIns() {
			for _, w := range on.listWays() {
				slots <- struct{}{}
				cells.Go(func() {
					defer func() { <-slots }()
					t.Run(on.name+"/"+string(w)+"/"+row.name, func(t *testing.T) {
						c := m.newCell(t, on, w)
						row.play(c)
						require.LessOrEqual(t, c.countEvents(termEvent), 1+c.unseenTerms, "the command got several TERMs")
					})
				})
			}
		}
	}
	cells.Wait()
}
