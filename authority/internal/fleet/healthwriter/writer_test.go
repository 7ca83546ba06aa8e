package healthwriter_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/fleet/healthwriter"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

// bench is a Writer whose store waits for the test to answer each call.
type bench struct {
	*healthwriter.Writer
	clock   *clocktest.Manual
	calls   chan []store.HealthReport
	answers chan error
}

func newBench() *bench {
	b := &bench{clock: clocktest.New(time.Unix(1e9, 0)), calls: make(chan []store.HealthReport), answers: make(chan error)}
	b.Writer = healthwriter.New(b, b.clock, zap.NewNop(), nil)
	return b
}

func (b *bench) ReportHealth(_ context.Context, reports []store.HealthReport) error {
	b.calls <- reports
	return <-b.answers
}

// answer ends the call that waits, and the pause after it.
func (b *bench) answer(err error) {
	b.answers <- err
	b.clock.WaitForTimers(1)
	b.clock.Advance(healthwriter.Pause)
}

func report(node, place string) store.HealthReport {
	return store.HealthReport{Node: node, Tenants: []string{"acme"}, Report: nodehealth.Report{Place: place}}
}

func TestAStoreThatHangsDelaysNoHeartbeat(t *testing.T) {
	t.Parallel()
	b := newBench()
	go b.Run(t.Context())
	b.Note(report("n1", "first"))
	<-b.calls
	for i := range 1000 {
		b.Note(report("n1", fmt.Sprint(i)))
	}
	b.answer(store.ErrUnavailable)
	require.Equal(t, []store.HealthReport{report("n1", "999")}, <-b.calls)
	b.answer(nil)
}

func TestReportsAreWrittenInBatchesUntilTheyAreStored(t *testing.T) {
	t.Parallel()
	b := newBench()
	const nodes = 2 * healthwriter.MaxBatch
	for i := range nodes {
		b.Note(report(fmt.Sprint("n", i), "lab"))
	}
	go b.Run(t.Context())
	<-b.calls
	b.answer(store.ErrConflict)
	stored := map[string]bool{}
	for range 2 {
		batch := <-b.calls
		require.Len(t, batch, healthwriter.MaxBatch)
		for _, r := range batch {
			stored[r.Node] = true
		}
		b.answer(nil)
	}
	require.Len(t, stored, nodes)
	b.Note(report("last", "lab"))
	require.Equal(t, []store.HealthReport{report("last", "lab")}, <-b.calls, "nothing was written in between")
	b.answer(nil)
}

func TestWriter_ConflictReplacesNoReport(t *testing.T) {
	t.Parallel()
	b := newBench()
	own, conflict := report("n1", "lab"), report("n1", "")
	conflict.Report.Conflict.Session = "s1"
	b.Note(own)
	b.Note(conflict)
	go b.Run(t.Context())

	var written []store.HealthReport
	for range 2 {
		batch := <-b.calls
		require.Len(t, batch, 1, "a store takes one report for a node")
		written = append(written, batch...)
		b.answer(nil)
	}

	require.ElementsMatch(t, []store.HealthReport{own, conflict}, written)
}
