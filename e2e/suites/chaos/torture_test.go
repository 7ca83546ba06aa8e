package chaos_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/history"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/promise"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// TestTorture is one run: SEED decides the schedule, FOR how long it lasts.
// The summary is what stands in README.md.
func TestTorture(t *testing.T) {
	if os.Getenv("FOR") == "" {
		t.Skip("`make chaos SEED=1 FOR=60s` runs it")
	}
	if !inOwnNamespaces(t, removeGuard) {
		return
	}
	seed, length := readSettings(t)
	bin := fixture.Programs(t)
	faults := planFaults(seed, length, os.Getenv("ONLY"))
	require.NotEmpty(t, faults, "ONLY=%s names no fault, or FOR is too short for it", os.Getenv("ONLY"))
	if testing.Verbose() || t.Failed() {
		for _, f := range faults {
			t.Log(f)
		}
	}
	w := newWorld(t, bin, seed%2 == 0)
	oncall, err := w.newOperator()
	require.NoError(t, err)
	w.oncall = oncall
	run, stop := w.watchHistory(t.Context())
	defer stop()
	counts := &tally{refusal: map[string]int{}}
	loaded, settled := make(chan struct{}), make(chan struct{})
	go func() { defer close(loaded); w.runControllers(run, seed, counts) }()
	go func() { defer close(settled); oncall.reopenBlockedScopes(run) }()
	go oncall.forceReleaseRepeatedly(run, rand.New(rand.NewPCG(seed, 2)))

	w.beforeFaults(run, t)
	happened := w.runFaults(run, faults)
	sleep(run, max(length-w.history.At(time.Now()), 3*time.Second))
	missing, recovered := w.waitForGrants(run, 90*time.Second)
	if len(missing) > 0 && run.Err() == nil {
		t.Errorf("not granted again within 90 s after the last fault: %v", missing)
	}
	stop()
	<-loaded
	<-settled
	w.checkHistory(t, seed, length, happened, counts, oncall, recovered)
}

// readSettings reads SEED and FOR; without a seed one is drawn and printed.
func readSettings(t *testing.T) (seed uint64, length time.Duration) {
	seed, length = uint64(time.Now().UnixNano()), time.Minute
	var err error
	if text := os.Getenv("SEED"); text != "" {
		seed, err = strconv.ParseUint(text, 10, 64)
		require.NoError(t, err, "SEED")
	}
	if text := os.Getenv("FOR"); text != "" {
		length, err = time.ParseDuration(text)
		require.NoError(t, err, "FOR")
	}
	return seed, length
}

func (w *world) checkHistory(t *testing.T, seed uint64, length time.Duration, faults []injectedFault, c *tally, p *operator, recovered time.Duration) {
	grants, writes := w.history.Grants(), w.history.Writes()
	violations, undecided := w.history.Audit(), []string(nil)
	if len(violations) == 0 {
		violations, undecided = history.Linearizable(grants, writes, time.Minute)
	}
	var made []fault
	for _, f := range faults {
		if f.Err != nil {
			t.Errorf("fault %s: %v", f.fault, f.Err)
			continue
		}
		made = append(made, f.fault)
	}
	kinds, missing := countFaults(made, os.Getenv("ONLY"))
	kinds = append(kinds, fmt.Sprintf("kill-controller %d", c.killed.Load()))
	quiet := lastWriteDelays(faults, grants, writes)
	t.Logf("seed %d for %s of %s: %d violations", seed, w.history.At(time.Now()).Round(time.Second), length, len(violations))
	t.Logf("operations %d: grants %d, not granted %d, releases %d", c.operations.Load(), c.grants.Load(), c.notGranted.Load(), c.released.Load())
	t.Logf("writes %d accepted, %d refused %v, %d without an answer; the provider saw %d", c.written.Load(), c.refused.Load(), c.refusal, c.unanswered.Load(), len(writes))
	t.Logf("delegations taken from their node %d", c.recalls.Load())
	if w.db.pooler != nil {
		t.Logf("PgBouncer died by itself %d times", w.db.pooler.deaths)
	}
	t.Logf("scopes reopened by a person %d, effects resolved %d, leases ended by force %d", p.reopened.Load(), p.resolved.Load(), p.forced.Load())
	t.Logf("time to silence of %d cut holders: %s; budget %s", len(quiet), formatPercentiles(quiet), ttl-margin)
	t.Logf("to the next grant after a fault: %s; every scope again after the last one: %s", formatPercentiles(recoveryTimes(faults, grants)), recovered.Round(time.Millisecond))
	t.Logf("faults %d: %s", len(made), strings.Join(kinds, ", "))
	require.Empty(t, undecided, "linearizability was not decided")
	promise.Kept(t, w.describeViolations(violations))
	if length >= longRun {
		require.Empty(t, missing, "kinds of faults that did not occur")
		require.NotZero(t, c.recalls.Load(), "no scope was delegated")
	}
	require.NotEmpty(t, grants)
	require.NotZero(t, c.written.Load())
	for _, q := range quiet {
		require.LessOrEqual(t, q, ttl-margin+50*time.Millisecond, "a holder that was cut off wrote for longer than its budget")
	}
}

// lastWriteDelays returns, for each node that could not reach an authority for longer than
// a ttl, how long after the cut the last byte of its holders came.
func lastWriteDelays(faults []injectedFault, grants []history.Grant, writes []history.Write) []time.Duration {
	holder := map[string]string{}
	for _, g := range grants {
		holder[g.Lease] = g.Node
	}
	var out []time.Duration
	for _, f := range faults {
		if !strings.HasPrefix(f.Kind, "drop-") || f.Ended-f.Began < ttl {
			continue
		}
		node := fmt.Sprintf("node-%c", 'a'+f.Target%sidecars)
		last := time.Duration(-1)
		for _, w := range writes {
			if holder[w.Lease] == node && w.LastByte > f.Began && w.LastByte < f.Ended {
				last = max(last, w.LastByte-f.Began)
			}
		}
		if last >= 0 {
			out = append(out, last)
		}
	}
	return out
}

// recoveryTimes returns, for each fault of the store or the authorities, how long
// after its end the next grant came that was asked for after it.
func recoveryTimes(faults []injectedFault, grants []history.Grant) []time.Duration {
	var out []time.Duration
	for _, f := range faults {
		if f.Ended-f.Began < 100*time.Millisecond {
			continue
		}
		for _, g := range grants {
			if g.Returned > f.Ended {
				out = append(out, g.Returned-f.Ended)
				break
			}
		}
	}
	return out
}

func formatPercentiles(all []time.Duration) string {
	if len(all) == 0 {
		return "none"
	}
	slices.Sort(all)
	at := func(q int) time.Duration { return all[min(len(all)*q/100, len(all)-1)].Round(time.Millisecond) }
	return fmt.Sprintf("p50 %s, p99 %s, max %s", at(50), at(99), at(100))
}

// inOwnNamespaces runs the test again in a process with a network and mounts
// of its own, and reports whether this is that process. It calls prepare before.
// wrapper is a command that starts the process.
func inOwnNamespaces(t *testing.T, prepare func(*testing.T), wrapper ...string) bool {
	const mark = "FORGEYARD_OWN_NAMESPACES"
	if os.Getenv(mark) != "" {
		out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.NoError(t, syscall.Mount("none", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""))
		return true
	}
	exectest.NeedRoot(t, "for network namespaces")
	prepare(t)
	args := slices.Concat(wrapper, []string{os.Args[0], "-test.run=^" + t.Name() + "$", "-test.v", "-test.timeout=60m"})
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), args[0], args[1:]...)
	cmd.Env = append(os.Environ(), mark+"=1")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
	require.NoError(t, cmd.Run())
	return false
}
