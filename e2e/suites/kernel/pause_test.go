package kernel_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/relay"
)

// maxStaleWrites is for one writer in one round. A write that has passed the gate before the pause cannot be stopped.
const maxStaleWrites = 1

// reach says whether the guest can reach the authority when it wakes.
type reach string

const (
	inReach    reach = "in reach"
	outOfReach reach = "out of reach"
)

func TestPausedGuest_LandsAtMostOneWriteOfEachWriter(t *testing.T) {
	t.Parallel()
	playTwentyRounds(t, 0)
}

func TestPausedGuest_LandsNoMoreOnAHostThatStallsIt(t *testing.T) {
	t.Parallel()
	if os.Getenv("LONG") == "" {
		t.Skip("takes several minutes; set LONG=1")
	}
	const stallsOfEachJob = 12
	playTwentyRounds(t, stallsOfEachJob)
}

// playTwentyRounds takes how often the guest stalls while a job writes.
func playTwentyRounds(t *testing.T, stalls int) {
	const roundsOfEach = 10
	for _, authority := range []reach{outOfReach, inReach} {
		t.Run("authority "+string(authority), func(t *testing.T) {
			t.Parallel()
			tm := startTeamForPauses(t)
			tm.guest.mustRun("start_sidecar %s", guestNode)
			tm.requireWitness(guestNode, "working")
			stale := tm.playRounds(roundsOfEach, authority, stalls)
			require.Empty(t, findUnfencedWriters(stale))
		})
	}
}

// This is the control. An authority in reach would end the writes after a round trip, so a round could pass.
func TestPausedGuest_LandsMoreWithoutAWitness(t *testing.T) {
	t.Parallel()
	tm := startTeamForPauses(t)
	tm.guest.mustRun("start_sidecar_without_clock %s", guestNode)
	tm.requireWitness(guestNode, "none")
	stale := tm.playRounds(3, outOfReach, 0)
	require.Equal(t, listWriters(), findUnfencedWriters(stale))
}

// findUnfencedWriters is the judge. It takes the stale writes of each writer in each round.
func findUnfencedWriters(stale map[string][]int) (writers []string) {
	for _, writer := range listWriters() {
		if slices.Max(stale[writer]) > maxStaleWrites {
			writers = append(writers, writer)
		}
	}
	return writers
}

// startTeamForPauses has short times, because each pause lasts until the lease and its grace are over.
func startTeamForPauses(t *testing.T) *team {
	rule := map[string]any{"match": scopeOf("*"), "reopen_after": "1s", "reopen_covers": "interruptions"}
	tm := startTeam(t, map[string]any{"version": 2, "rules": []any{rule}})
	tm.addNode(guestNode, cluster.Session{
		TTL:            9 * time.Second,
		Interval:       time.Second,
		UncertainAfter: 7 * time.Second,
		KillGrace:      500 * time.Millisecond,
		Margin:         time.Second,
		Grace:          2 * time.Second,
	})
	tm.boot()
	return tm
}

// playRounds returns the stale writes of each writer in each round, and logs them.
func (tm *team) playRounds(rounds int, authority reach, stalls int) map[string][]int {
	var jobs []string
	for round := range rounds {
		job := fmt.Sprintf("round-%d", round+1)
		tm.playRound(job, authority, stalls)
		jobs = append(jobs, job)
	}

	// A write could still wait in the sidecar for the authority. It would leave before those of a new job.
	tm.startWriters("last", "", 0)
	tm.guest.stall(stalls)
	tm.endWriters("last")

	stale := map[string][]int{}
	for _, writer := range listWriters() {
		for _, job := range jobs {
			stale[writer] = append(stale[writer], tm.records.countStale(source{job, writer}))
		}
		tm.t.Logf("authority %s, stale writes of %q in each round: %v", authority, writer, stale[writer])
	}
	return stale
}

// playRound pauses the guest while a job writes, lets a successor write, and wakes the guest.
func (tm *team) playRound(job string, authority reach, stalls int) {
	const exitLost = 115
	tm.startWriters(job, "", 0)
	tm.records.awaitRecords(job, 1+rand.N(20))
	tm.guest.stall(stalls)
	tm.records.awaitRecords(job, 1) // the fastest writer has not stopped while the slowest caught up
	tm.guest.pause()
	if authority == outOfReach {
		tm.uplink.Silence(relay.ToClient, true)
		tm.uplink.Silence(relay.ToServer, true)
		defer tm.uplink.Heal()
	}
	tm.takeOver(job)
	tm.guest.resume()
	ended := tm.guest.run("await_job %s", job)
	assert.Equal(tm.t, exitLost, ended.code, "the job %s has printed:\n%s", job, ended.output)
}

// takeOver returns when the successor of a job has written. The scope reopens by itself, unless the last heartbeat
// has reported an open HTTP write. Then an operator reopens it.
func (tm *team) takeOver(job string) {
	const exitBlocked = 118
	code, output := tm.runSuccessor(job, "--wait", waitTimeout.String())
	if code == exitBlocked {
		tm.reopenScope(job)
		code, output = tm.runSuccessor(job, "--wait", waitTimeout.String())
	}
	require.Zero(tm.t, code, output)
	require.Equal(tm.t, 1, tm.records.countAll(source{job, "successor"}))
}

// reopenScope does not wait for the report of the guest, and leaves the outcomes of its writes unknown.
func (tm *team) reopenScope(job string) {
	args := []string{"reopen", scopeOf(job), "--without", guestNode, "--seen", "the runner does not respond"}
	advice := tm.MustRun("explain", scopeOf(job))
	for _, match := range regexp.MustCompile(`--effect (\S+)`).FindAllStringSubmatch(advice, -1) {
		args = append(args, "--effect", match[1], "--outcome", "unknown")
	}
	tm.MustRun(args...)
	tm.t.Logf("an operator has reopened the scope of %s", job)
}
