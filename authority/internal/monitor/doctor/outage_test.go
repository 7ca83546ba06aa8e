package doctor

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/engine/storehealth"
	"github.com/forgeyard/concurrency/authority/internal/replica"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// stalledEngine reports that the store has committed nothing for a time.
type stalledEngine struct {
	coordinator.Engine
	silent atomic.Int64
	status storehealth.Status
}

func (e *stalledEngine) JudgeStore() storehealth.Status { return e.status }

func (e *stalledEngine) History() engine.History {
	var h engine.History
	if e.Engine != nil {
		h = e.Engine.History()
	}
	h.Silent = time.Duration(e.silent.Load())
	return h
}

func TestStalledCommits_BlameTheStoreAndNoNode(t *testing.T) {
	t.Parallel()
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		b := newBench(t, db)
		b.renewedAgo(b.node, 50*time.Second)
		stalled := &stalledEngine{Engine: b.doctor.core.Engine}
		b.doctor.core.Engine = stalled
		b.doctor.cfg.Timing.Interval = time.Millisecond
		b.runChecks()
		require.Len(t, b.doctor.currentRun().unwell.nodes, 1, "the store commits, so the node is at fault")

		stalled.silent.Store(int64(50 * time.Second))
		require.Equal(t, map[string]Severity{"store": Critical}, failingChecks(b.runChecks()))
		require.Empty(t, b.doctor.currentRun().unwell.nodes)
	})
}

func TestAwaitNextRun_EndsEarlyWhenCommitsStopOrResume(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		wasSilent bool
		silent    time.Duration
		cause     storehealth.Cause
		want      time.Duration
	}{
		"commits go on":  {want: 55 * time.Second},
		"commits stop":   {silent: time.Minute, want: 5500 * time.Millisecond},
		"grants fail":    {cause: storehealth.Full, want: 5500 * time.Millisecond},
		"commits resume": {wasSilent: true, want: 5500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stalled := &stalledEngine{status: storehealth.Status{Cause: c.cause}}
				stalled.silent.Store(int64(c.silent))
				d := &Doctor{
					cfg:    Config{Timing: replica.DefaultTiming()},
					core:   coordinator.Config{Clock: clock.System(), Engine: stalled},
					latest: &runResult{records: 110_000, isSilent: c.wasSilent},
				}
				began := time.Now()
				d.awaitNextRun(context.Background())
				require.Equal(t, c.want, time.Since(began))
			})
		})
	}
}

func startTwoReplicas(t *testing.T) (one, two *bench) {
	db := replicatest.Migrated(t, pgtest.Database(t))
	one = newBench(t, db)
	two = startOn(t, db, db.Open(t, clock.System()), replicatest.Config{Name: "replica-2", Software: one.doctor.core.Software})
	two.requireNoFindings()
	return one, two
}

func TestFailedGrant_IsFoundByEveryReplicaAndBlamesNoNode(t *testing.T) {
	t.Parallel()
	one, two := startTwoReplicas(t)
	failGrant := func(code string) {
		one.sql(`CREATE OR REPLACE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE `+code+`; END$$`,
			`CREATE TRIGGER fail BEFORE INSERT ON lease FOR EACH ROW EXECUTE FUNCTION fail()`)
		_, _, err := one.Nodes.Acquire(t.Context(), one.node.Caller, one.node.Acquisition(fleet, "job", 0))
		require.Error(t, err)
		one.sql(`DROP TRIGGER fail ON lease`)
	}
	failGrant("character_not_in_repertoire")
	one.requireNoFindings()

	failGrant("disk_full")
	one.renewedAgo(one.node, 36*time.Second) // It becomes uncertain now.
	require.NoError(t, one.Engine.Renew(t.Context()))
	for _, b := range []*bench{one, two} {
		b.requireFinding("store", Critical, "its disk is full")
		require.Empty(t, b.doctor.currentRun().unwell.nodes)
	}

	one.renewedAgo(one.node, 0)
	one.node.Hold(fleet, "job")
	one.requireNoFindings()
	two.requireNoFindings()
}

func TestReadOnlyDatabase_GivesOneFinding(t *testing.T) {
	t.Parallel()
	b := newBench(t, replicatest.Migrated(t, pgtest.Database(t)))
	b.sql(`CREATE FUNCTION reject() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE read_only_sql_transaction; END$$`,
		`CREATE TRIGGER reject BEFORE DELETE ON idempotency EXECUTE FUNCTION reject()`)

	report := b.runChecks()

	require.Equal(t, map[string]Severity{"store": Critical, "idempotency-store": Unknown}, failingChecks(report))
	require.Len(t, resultOf(report, "store").Findings, 1)
	require.Contains(t, resultOf(report, "store").Findings[0].Advice, "disk is nearly full")

	b.sql(`DROP TRIGGER reject ON idempotency`)
	b.requireNoFindings()
}

func TestCheckReplicas_FindsSilenceButNoCleanStop(t *testing.T) {
	t.Parallel()
	one, two := startTwoReplicas(t)
	silenceFor := func(d string) {
		one.sql(`UPDATE incarnation SET renewed_at = now() - interval '` + d + `' WHERE id = '` + two.doctor.core.Incarnation + `'`)
	}
	one.doctor.core.Incarnation = ulid.MustNew(1, nil).String() // It has started long before that silence.
	silenceFor("5 min")
	one.requireFinding(ReplicasCheck, Warning, "Replica replica-2 has stopped responding")
	require.Len(t, one.runChecks().SilentReplicas, 1)

	for _, d := range []string{"0 s", "61 min"} {
		silenceFor(d)
		one.requireNoFindings()
	}
	two.doctor.storeStopNote(t.Context())
	silenceFor("5 min")
	one.requireNoFindings()
}

func TestIsReplaced_IgnoresRestartOfAnotherReplica(t *testing.T) {
	t.Parallel()
	startedAt := func(name string, second int64) peer {
		return peer{started: time.Unix(second, 0), seenAt: time.Unix(second+10, 0), Name: name}
	}
	silent := startedAt("a", 0)
	for name, want := range map[string]bool{"a": true, "b": false, "new": true} {
		require.Equal(t, want, isReplaced(silent, []peer{silent, startedAt("b", 0), startedAt(name, 20)}), name)
	}
}
