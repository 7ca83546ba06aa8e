package scenario_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/provider"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// A Postgres is restored in six ways. Each time a lease that was granted after the copy was
// made is forgotten, while its holder works on. No epoch is issued twice, and no service
// sees two holders at a time, even if it checks no token.
func TestFC52_FC97_EveryRestoreOfPostgresIsNoticed(t *testing.T) {
	t.Run("with a restore marker", func(t *testing.T) { t.Parallel(); restoreInEveryWay(t, true) })
	t.Run("without", func(t *testing.T) { t.Parallel(); restoreInEveryWay(t, false) })
}

func restoreInEveryWay(t *testing.T, marker bool) {
	rounds := 1
	if os.Getenv("LONG") != "" {
		rounds = 20
	}
	d := &restoreDrill{failoverBench: onMovableDatabase(t, shortSession(), shortSession().TTL), losesMarker: !marker}
	t.Cleanup(d.removeCopies)
	d.release(d.a, d.acquireAndWrite(d.a, restoredScope)) // every copy knows the scope
	ways := []struct {
		name  string
		copy  func() (restore func())
		times int // how often one copy is restored
	}{
		{"a dump", d.backUpByDump, 1},
		{"a base backup without recovery.signal", func() func() { return d.backUpFiles(d.db.Backup, false) }, 1},
		{"a base backup with recovery.signal, the authority is stopped", func() func() { return d.whileStopped(d.backUpFiles(d.db.Backup, true)) }, 1},
		{"a copied data directory, the authority runs", func() func() { return d.backUpFiles(d.db.Snapshot, false) }, 1},
		{"a copied data directory, the authority is stopped", func() func() { return d.whileStopped(d.backUpFiles(d.db.Snapshot, false)) }, 1},
		{"one base backup twice", func() func() { return d.backUpFiles(d.db.Backup, false) }, 2},
	}
	for round := range rounds {
		for _, way := range ways {
			began := time.Now()
			d.runRound(way.copy(), way.times)
			d.removeCopies()
			require.NoError(t, oneHolderAtATime(d.provider.Log()), "round %d, %s", round+1, way.name)
			t.Logf("round %d, %s: %s", round+1, way.name, time.Since(began).Round(time.Millisecond))
		}
	}
	t.Logf("%d epochs, %d writes", len(d.tokens[restoredScope]), len(d.provider.Log()))
}

const restoredScope = "acme/environment:free-restored"

type restoreDrill struct {
	*failoverBench
	copies      []pgtest.Copy
	losesMarker bool // whenever the authority is stopped
}

// removeCopies deletes the copies of a round.
func (d *restoreDrill) removeCopies() {
	for _, c := range d.copies {
		c.Remove()
	}
	d.copies = nil
}

// runRound grants the scope after the copy was made, restores the copy, and lets the other
// node acquire the scope.
func (d *restoreDrill) runRound(restore func(), times int) {
	nodes := []*cluster.Sidecar{d.a, d.b}
	old := d.startWorker(nodes[0])
	for i := range times {
		restore()
		next := d.startWorker(nodes[(i+1)%2])
		old.stop()
		old = next
	}
	old.stop()
	d.release(nodes[times%2], old.hold)
}

// backUpByDump restores a dump into the same server, whose identity does not change.
func (d *restoreDrill) backUpByDump() func() {
	text, err := d.db.Dump(d.t.Context(), d.name)
	require.NoError(d.t, err)
	return func() {
		require.NoError(d.t, d.db.Drop(d.t.Context(), d.name))
		require.NoError(d.t, d.db.Restore(d.t.Context(), d.name, text))
	}
}

func (d *restoreDrill) backUpFiles(take func(context.Context) (pgtest.Copy, error), archive bool) func() {
	files, err := take(d.t.Context())
	require.NoError(d.t, err)
	d.copies = append(d.copies, files)
	return func() { require.NoError(d.t, d.db.PutBack(d.t.Context(), files, archive)) }
}

// whileStopped restores without a replica that could write again what a new timeline lacks.
func (d *restoreDrill) whileStopped(restore func()) func() {
	return func() {
		require.NoError(d.t, d.Authority.Stop())
		restore()
		if d.losesMarker {
			require.NoError(d.t, os.RemoveAll(d.Authority.MarkerDir()))
		}
		require.NoError(d.t, d.Authority.Restart(d.t.Context()))
	}
}

// worker writes under its hold until it is stopped, whatever it is answered.
type worker struct {
	hold *pb.HoldEvent
	stop func()
}

func (d *restoreDrill) startWorker(node *cluster.Sidecar) worker {
	hold := d.acquireAndWrite(node, restoredScope)
	ctx, cancel := context.WithCancel(d.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		pace := time.NewTicker(10 * time.Millisecond)
		defer pace.Stop()
		for ctx.Err() == nil {
			writeLease(ctx, hold)
			<-pace.C
		}
	}()
	return worker{hold, func() { cancel(); <-done }}
}

// writeLease writes the name of the lease, so that the log of the service tells who wrote.
func writeLease(ctx context.Context, hold *pb.HoldEvent) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, hold.GetBaseUrls()["plans"]+"/plans/x", strings.NewReader(hold.GetLease()))
	if err != nil {
		return
	}
	if resp, err := http.DefaultClient.Do(req); err == nil {
		resp.Body.Close()
	}
}

// oneHolderAtATime judges what reached a service, refused or not: each lease writes in one
// stretch, under an epoch that no other lease has.
func oneHolderAtATime(log []provider.Entry) error {
	last, owner := map[string]string{}, map[uint64]string{}
	seen := map[string]bool{}
	for i, e := range log {
		if other, used := owner[e.Token]; used && other != e.Body {
			return fmt.Errorf("write %d: leases %s and %s have the epoch %d", i, other, e.Body, e.Token)
		}
		if e.Body != last[e.Scope] && seen[e.Body] {
			return fmt.Errorf("write %d: lease %s wrote after lease %s had begun", i, e.Body, last[e.Scope])
		}
		owner[e.Token] = e.Body
		last[e.Scope] = e.Body
		seen[e.Body] = true
	}
	return nil
}
