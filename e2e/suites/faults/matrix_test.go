package faults_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/promise"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
)

// cell is one fault in one form.
type cell struct {
	form     form
	fault    fault
	provider *provider
	sidecar  *cluster.Sidecar
	hold     *pb.HoldEvent
	// forgeyard is where that program is.
	forgeyard string

	receipts int64
	effect   *pb.Effect
	told     string // to the caller
	repeat   string // what he was told when he tried again with the same key
}

// id names its provider and its scope.
func (c *cell) id() string {
	return strings.ToLower(strings.NewReplacer(",", "", " ", "-").Replace(c.form.name + " " + c.fault.name))
}

// TestFC62_FC63_FC64_EveryFaultOfEveryFormIsAccountedFor prints the matrix, and
// compares it with testdata/matrix.txt. UPDATE=1 writes that anew; LONG=1 makes
// the matrix twenty times, since no cell may depend on chance.
//
// Promise: Whatever fails during a write, the service receives it at most once. If the sidecar has sent nothing, the
// record says not-sent.
// Limit: The caller of a write without a key receives status 504 when the response is lost, and some client libraries
// then send a new one. With a key, the sidecar rejects the retry.
func TestFC62_FC63_FC64_EveryFaultOfEveryFormIsAccountedFor(t *testing.T) {
	rounds := 1
	if os.Getenv("LONG") != "" {
		rounds = 20
	}
	for n := range rounds {
		t.Run(fmt.Sprint("round-", n+1), runMatrix)
	}
}

func runMatrix(t *testing.T) {
	var cells []*cell
	for _, f := range allForms() {
		for _, broken := range allFaults() {
			cells = append(cells, &cell{form: f, fault: broken, provider: startProvider(t, f.network, f.speaks, broken)})
		}
	}
	b := startBench(t)
	b.assignSidecars(cells)
	t.Run("cells", func(t *testing.T) {
		for _, c := range cells {
			t.Run(c.id(), func(t *testing.T) {
				t.Parallel()
				c.run(t)
			})
		}
	})
	if t.Failed() {
		return
	}
	got := formatTable(cells)
	t.Logf("\n%s", got)
	const golden = "testdata/matrix.txt"
	if os.Getenv("UPDATE") != "" {
		require.NoError(t, os.WriteFile(golden, []byte(got), 0o644))
	}
	want, err := os.ReadFile(golden)
	require.NoError(t, err)
	require.Equal(t, string(want), got)
}

// run makes the call, lets the fault happen, and waits for the outcome.
func (c *cell) run(t *testing.T) {
	c.hold = acquireScope(t, c.sidecar, c.id())
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	var calling sync.WaitGroup
	calling.Go(func() { c.told = c.form.call(ctx, c) })
	if c.fault.event != nothing {
		<-c.provider.read
		c.triggerEvent(t, func() {
			leave()
			calling.Wait() // or the response could still reach the caller
		})
	}
	calling.Wait()
	c.effect = c.waitForOutcome(t)
	c.receipts = c.provider.receipts.Load()
	c.checkAccounting(t)
	if c.form.keys {
		c.repeat = c.form.call(t.Context(), c)
		if c.receipts > 0 {
			c.checkAtMostOnce(t, c.provider.receipts.Load())
		}
	}
}

// triggerEvent lets the event of the fault happen while the provider has the request.
func (c *cell) triggerEvent(t *testing.T, leave func()) {
	switch c.fault.event {
	case nothing:
	case callerLeaves:
		leave()
	case sidecarDies:
		require.NoError(t, c.sidecar.Kill())
		require.NoError(t, c.sidecar.Restart(t.Context()))
		require.Eventually(t, func() bool {
			s, err := c.sidecar.Local().Status(t.Context())
			return err == nil && len(s.GetHolds()) == 1 && s.GetHolds()[0].GetState() == "owned"
		}, time.Minute, 20*time.Millisecond, "the sidecar does not own again")
	case timePasses:
		if c.form.endless {
			_, err := c.sidecar.Local().Release(t.Context(), c.hold.GetHoldKey())
			require.NoError(t, err)
		}
		return // it never answers
	}
	close(c.provider.goOn)
}

// waitForOutcome waits for the outcome in the sidecar's journal.
func (c *cell) waitForOutcome(t *testing.T) (found *pb.Effect) {
	require.Eventually(t, func() bool {
		all, err := c.sidecar.Local().Effects(t.Context())
		require.NoError(t, err)
		for _, e := range all.GetEffects() {
			if e.GetProvider() == c.id() {
				found = e
			}
		}
		return found != nil && found.GetState() != string(effect.Started)
	}, time.Minute, 20*time.Millisecond, "the effect has no outcome")
	return found
}

// checkAccounting checks what must hold in every cell, whatever the table says.
func (c *cell) checkAccounting(t *testing.T) {
	state, reason := effect.State(c.effect.GetState()), c.effect.GetReason()
	if state == effect.Reconciled { // its caller knew better than the sidecar
		seen, _, _ := strings.Cut(reason, ": ")
		state = effect.State(seen)
	}
	switch c.receipts {
	case 0:
		require.Equal(t, effect.Failed, state, reason)
		if c.form.scheme != "" { // else it is the caller's word that nothing was done
			require.Contains(t, reason, "not-sent: ")
		}
	case 1:
		require.Contains(t, []effect.State{effect.Succeeded, effect.Unknown}, state, reason)
		if c.fault.answers == none {
			require.Equal(t, effect.Unknown, state, "nobody said that it was done")
		}
	default:
		c.checkAtMostOnce(t, c.receipts)
	}
}

// checkAtMostOnce checks that the provider never gets a request twice.
func (c *cell) checkAtMostOnce(t *testing.T, receipts int64) {
	if receipts != 1 {
		promise.Kept(t, fmt.Errorf("I7: the provider got one request %d times", receipts))
	}
}

func formatTable(cells []*cell) string {
	var out strings.Builder
	w := tabwriter.NewWriter(&out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "FORM\tFAULT\tRECEIPTS\tSTATE\tREASON\tTHE CALLER SEES\tAND WHEN HE REPEATS IT")
	for i, c := range cells {
		if i > 0 && cells[i-1].form.name != c.form.name {
			fmt.Fprintln(w, "\t\t\t\t\t\t")
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\t%s\t%s\n", c.form.name, c.fault.name, c.receipts, c.effect.GetState(), orDash(c.effect.GetReason()), c.told, orDash(c.repeat))
	}
	if err := w.Flush(); err != nil {
		panic(err) // a strings.Builder takes everything
	}
	lines := strings.Split(out.String(), "\n")
	for i := range lines {
		lines[i] = strings.TrimRight(lines[i], " ")
	}
	return strings.Join(lines, "\n")
}

func orDash(text string) string {
	if text == "" {
		return "-"
	}
	return text
}
