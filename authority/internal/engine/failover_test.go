package engine_test

import (
	"errors"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/engine/recovery"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestFC51_LostCommitsAreWrittenInTheirOrder(t *testing.T) {
	for name, step := range map[string]time.Duration{"steady clock": 0, "clock set back": -400 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			c, prod := newCluster(t), environmentScope(t, "prod")
			first, second, a, b := c.startTwoReplicas()
			standby, before := c.db.Snapshot(), first.History()
			for range 2 {
				require.Equal(t, lease.Acquired, acquireScope(t, second.Engine, b, prod).Code)
				c.stepped += step / 2
				c.releaseScope(first, b, prod)
			}
			grant := grantCommand(a, prod)
			granted, err := first.Do(t.Context(), grant)
			require.NoError(t, err)
			want, err := c.reader.Leases(t.Context(), store.LeaseFilter{Ended: true})
			require.NoError(t, err)

			require.False(t, c.failOver(standby))
			got, err := c.reader.Leases(t.Context(), store.LeaseFilter{Ended: true})
			require.NoError(t, err)
			require.Equal(t, want, got)
			retried, err := second.Do(t.Context(), grant)
			require.NoError(t, err)
			require.True(t, retried.Replayed)
			require.Equal(t, granted.Answer.Epoch, retried.Answer.Epoch)
			next := acquireScope(t, second.Engine, b, environmentScope(t, "idle"))
			require.Equal(t, lease.Acquired, next.Code, "nobody pauses")
			require.Greater(t, next.Epoch.Generation(), before.Generation)
			require.Equal(t, before.LostAt, second.History().LostAt)
		})
	}
}

func TestFC51_NothingIsToldBeforeEveryReplicaHasCheckedIn(t *testing.T) {
	c, prod := newCluster(t), environmentScope(t, "prod")
	first, second, a, _ := c.startTwoReplicas()
	standby := c.db.Snapshot()
	late := registerNode(t, second.Engine, "node-c")
	acquireScope(t, second.Engine, late, prod)
	c.silenceReplica(second)
	c.db.Restore(standby, memory.Failover)

	_, err := first.Set(t.Context(), late.session, nil)
	require.ErrorIs(t, err, engine.ErrRecovering, "the session is not unknown")
	_, err = first.Do(t.Context(), grantCommand(a, prod))
	require.ErrorIs(t, err, engine.ErrRecovering)
	_, err = first.Beat(t.Context(), lease.Beat{Session: late.session, Nonce: late.nonce})
	require.ErrorIs(t, err, engine.ErrRecovering)

	c.sweeping = append(c.sweeping, second)
	require.False(t, c.awaitDecision())
	require.Equal(t, lease.Busy, acquireScope(t, first.Engine, a, prod).Code)
}

func TestFC51_LostHeartbeatsEndNoLease(t *testing.T) {
	c, prod := newCluster(t), environmentScope(t, "prod")
	first, second, a, b := c.startTwoReplicas()
	acquireScope(t, first.Engine, a, prod)
	standby := c.db.Snapshot()
	for range 20 {
		c.advanceTime(time.Second)
		sendHeartbeat(t, first.Engine, a)
	}
	require.False(t, c.failOver(standby))
	sendHeartbeat(t, second.Engine, b)
	require.Equal(t, lease.Busy, acquireScope(t, second.Engine, b, prod).Code)
}

func TestFC51_ACommitThatNoLogHasFailsTheRecoveryIfSomebodyHasSeenIt(t *testing.T) {
	prod := environmentScope(t, "prod")
	for name, tc := range map[string]struct {
		see  func(m *member, a, b *node, grant decide.Command)
		lost bool
	}{
		"nobody": {see: func(*member, *node, *node, decide.Command) {}},
		"a set": {lost: true, see: func(m *member, a, _ *node, _ decide.Command) {
			_, err := m.Set(t.Context(), a.session, nil)
			require.NoError(t, err)
		}},
		"a transaction": {lost: true, see: func(m *member, _, b *node, _ decide.Command) { acquireScope(t, m.Engine, b, prod) }},
		"a retry": {lost: true, see: func(m *member, _, _ *node, grant decide.Command) {
			_, err := m.Do(t.Context(), grant.WithAction(decide.Serve([]scope.Scope{environmentScope(t, "other")})))
			require.NoError(t, err)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			first, second, a, b := c.startTwoReplicas()
			standby, grant := c.db.Snapshot(), grantCommand(a, prod)
			c.commitWithoutResponse(first, grant)
			tc.see(second, a, b, grant)
			require.Equal(t, tc.lost, c.failOver(standby))
		})
	}
}

func TestFC51_AClaimWithoutAResponseIsKept(t *testing.T) {
	c, prod := newCluster(t), environmentScope(t, "prod")
	first, _, a, _ := c.startTwoReplicas()
	_, err := first.Do(t.Context(), grantCommand(a, prod))
	require.NoError(t, err)
	standby := c.db.Snapshot()
	c.commitWithoutResponse(first, decide.Command{Command: newCommandID(a.name), Action: decide.Claim(prod, refOf(a, c.leasesOf(prod)[0]))})
	require.False(t, c.failOver(standby))
	require.Equal(t, lease.Live, c.leasesOf(prod)[0].State)
}

func TestFC51_AResponseThatComesAfterTheCheckInIsWithheld(t *testing.T) {
	c, prod := newCluster(t), environmentScope(t, "prod")
	first, _, a, _ := c.startTwoReplicas()
	standby := c.db.Snapshot()
	first.afterCommit = func() { require.False(t, c.failOver(standby)) }
	_, err := first.Do(t.Context(), grantCommand(a, prod))
	require.ErrorIs(t, err, store.ErrOutcomeUnknown)
	require.Empty(t, c.leasesOf(prod))
}

func TestFC51_RevocationsAndConfirmedEffectsAreWrittenAgain(t *testing.T) {
	c, prod := newCluster(t), environmentScope(t, "prod")
	first, _, a, _ := c.startTwoReplicas()
	standby := c.db.Snapshot()
	held := *acquireScope(t, first.Engine, a, prod).Lease
	call := effect.Effect{ID: ulid.Make().String(), Scope: prod, Provider: "plans", Operation: "apply", State: effect.Started}
	confirmed, err := first.Confirm(t.Context(), store.Confirmation{Ref: refOf(a, held), Node: a.name, Effect: call})
	require.NoError(t, err)
	require.True(t, confirmed)
	require.NoError(t, first.Restrictions().ChangeNode(t.Context(), store.NodeChange{Name: "stolen", To: store.NodeRevoked, By: "person:sre", Reason: "lost laptop"}))

	require.False(t, c.failOver(standby))
	effects, err := c.reader.Effects(t.Context(), prod, 10)
	require.NoError(t, err)
	require.Len(t, effects, 1)
	require.Equal(t, call.ID, effects[0].Effect.ID)
	refused, err := c.reader.Refused(t.Context())
	require.NoError(t, err)
	require.Len(t, refused, 1)
	require.Equal(t, "lost laptop", refused[0].Reason)
}

func TestFailover_KeepsARemovalBeforeTheLastDecision(t *testing.T) {
	const (
		admitted = store.NodeAdmitted
		revoked  = store.NodeRevoked
		removed  = store.NodeRemoved
	)
	for name, decisions := range map[string][]store.NodeState{
		"revoked":              {removed, revoked},
		"restored":             {removed, admitted},
		"revoked and restored": {removed, revoked, admitted},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			first, _, _, _ := c.startTwoReplicas()
			n, err := c.reader.SeeNode(t.Context(), store.Visit{Node: "sold", Tenants: []string{"acme"}})
			require.NoError(t, err)
			standby := c.db.Snapshot()
			old := store.Certificate{IssuedAt: n.SeenAt}
			for _, to := range decisions {
				c.advanceTime(time.Second)
				changeNode(t, first.Engine, n.Name, n.State, to)
				n.State = to
			}

			require.False(t, c.failOver(standby))
			after, err := c.reader.Named(t.Context(), n.Name)
			require.NoError(t, err)
			require.Equal(t, n.State, after[0].State)
			require.True(t, old.IssuedAt.Before(after[0].AdmitFrom), "the former certificate stays rejected")
		})
	}
}

func restartSecondAfterFailover(c *cluster, _, second *member) memory.Snapshot {
	c.silenceReplica(second)
	c.db.Restore(c.db.Snapshot(), memory.Failover)
	c.startReplica(second.marker)
	c.advanceTime(time.Second)
	return c.db.Snapshot()
}

func TestFC51_AFailoverIsADataLossUnlessTheReplicasKnowEverything(t *testing.T) {
	for name, tc := range map[string]struct {
		lossless, recovered bool
		// prepare returns the standby.
		prepare func(c *cluster, first, second *member) memory.Snapshot
	}{
		"a replica is missing": {prepare: func(c *cluster, _, second *member) memory.Snapshot {
			c.silenceReplica(second)
			return c.db.Snapshot()
		}},
		"a replica is missing, declared": {lossless: true, recovered: true, prepare: func(c *cluster, _, second *member) memory.Snapshot {
			c.silenceReplica(second)
			return c.db.Snapshot()
		}},
		"a replica is missing, and the declaration is false": {lossless: true, prepare: func(c *cluster, _, second *member) memory.Snapshot {
			defer c.advanceTime(time.Second)
			c.silenceReplica(second)
			return c.db.Snapshot()
		}},
		"no replica is left, declared": {lossless: true, prepare: func(c *cluster, first, second *member) memory.Snapshot {
			c.silenceReplica(first)
			c.silenceReplica(second)
			c.db.Restore(c.db.Snapshot(), memory.Failover)
			c.startReplica(first.marker)
			return c.db.Snapshot()
		}},
		"a replica restarts":           {prepare: restartSecondAfterFailover},
		"a replica restarts, declared": {lossless: true, recovered: true, prepare: restartSecondAfterFailover},
		"a replica was retired": {recovered: true, prepare: func(c *cluster, _, second *member) memory.Snapshot {
			c.silenceReplica(second)
			c.advanceTime(12 * time.Second)
			return c.db.Snapshot()
		}},
		"only the lost part knew a replica": {prepare: func(c *cluster, _, _ *member) memory.Snapshot {
			standby := c.db.Snapshot()
			c.silenceReplica(c.startReplica(nil))
			return standby
		}},
		"the database was away for long": {prepare: func(c *cluster, _, _ *member) memory.Snapshot {
			c.clock.Advance(maxTTL)
			return c.db.Snapshot()
		}},
		"the database was away for long, declared": {lossless: true, recovered: true, prepare: func(c *cluster, _, _ *member) memory.Snapshot {
			c.clock.Advance(time.Hour)
			return c.db.Snapshot()
		}},
		"the standby lags too far": {prepare: func(c *cluster, _, _ *member) memory.Snapshot {
			defer c.advanceTime(recovery.MaxAge + 5*time.Second)
			return c.db.Snapshot()
		}},
		"an earlier release serves": {prepare: func(c *cluster, _, _ *member) memory.Snapshot {
			old := c.startRelease(nil, false)
			c.advanceTime(time.Second)
			c.silenceReplica(old)
			return c.db.Snapshot()
		}},
		"an earlier release has stopped": {recovered: true, prepare: func(c *cluster, _, _ *member) memory.Snapshot {
			c.silenceReplica(c.startRelease(nil, false))
			c.advanceTime(12 * time.Second)
			return c.db.Snapshot()
		}},
		"the database rejects the replay": {prepare: func(c *cluster, first, second *member) memory.Snapshot {
			first.hook, second.hook = rejectDuringFailover(c, "Transact"), rejectDuringFailover(c, "Transact")
			return c.db.Snapshot()
		}},
		"the database rejects the check-ins": {prepare: func(c *cluster, first, second *member) memory.Snapshot {
			first.hook, second.hook = rejectDuringFailover(c, "ChangeRoster"), rejectDuringFailover(c, "ChangeRoster")
			return c.db.Snapshot()
		}},
		"a second failover comes during the recovery": {prepare: func(c *cluster, first, _ *member) memory.Snapshot {
			c.db.Restore(c.db.Snapshot(), memory.Failover)
			require.ErrorIs(c.t, first.Renew(c.t.Context()), engine.ErrRecovering)
			return c.db.Snapshot()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.lossless = tc.lossless
			first, second, _, _ := c.startTwoReplicas()
			require.Equal(t, !tc.recovered, c.failOver(tc.prepare(c, first, second)))
			serving := c.sweeping[0].Engine
			require.Equal(t, tc.recovered, acquireScope(t, serving, registerNode(t, serving, "node-c"), environmentScope(t, "prod")).Code == lease.Acquired)
		})
	}
}

func TestFC51_AFailoverIsRecoveredOnlyAfterThePauseOfTheLastDataLoss(t *testing.T) {
	for after, recovered := range map[time.Duration]bool{2 * time.Second: false, 2 * maxTTL: true} {
		t.Run(after.String(), func(t *testing.T) {
			c := newCluster(t)
			first, _, _, _ := c.startTwoReplicas()
			require.NoError(t, first.HandleDataLoss(t.Context(), "restored"))
			lostAt := first.History().LostAt
			c.advanceTime(after)
			c.failOver(c.db.Snapshot())
			require.Equal(t, recovered, first.History().LostAt.Equal(lostAt))
		})
	}
}

func rejectDuringFailover(c *cluster, call string) memory.Hook {
	return func(p memory.Point) error {
		if p.Call == call && p.Step == memory.StepBegin && recovery.IsFailover(c.readRoster()) {
			return errors.New("rejected")
		}
		return nil
	}
}

func TestAnAnnouncedSwitchoverPausesNobodyAlsoWithoutAReplica(t *testing.T) {
	c := newCluster(t)
	first, second, a, _ := c.startTwoReplicas()
	require.NoError(t, c.reader.PrepareSwitchover(t.Context(), "nonce"))
	c.silenceReplica(second)
	began := c.clock.Now()
	require.False(t, c.failOver(c.db.Snapshot()))
	require.Less(t, c.clock.Now().Sub(began), 15*time.Second, "nobody waits for a late replica")
	sendHeartbeat(t, first.Engine, a)
	require.Equal(t, lease.Acquired, acquireScope(t, first.Engine, a, environmentScope(t, "prod")).Code)
}

func TestRecovery_RetriesTheReplayAfterALateCheckIn(t *testing.T) {
	c := newCluster(t)
	first, second, _, _ := c.startTwoReplicas()
	c.silenceReplica(second)
	c.db.Restore(c.db.Snapshot(), memory.Failover)
	c.advanceTime(15 * time.Second)

	first.hook, second.hook = rejectDuringFailover(c, "Transact"), rejectDuringFailover(c, "Transact")
	c.sweeping = append(c.sweeping, second)
	c.advanceTime(2 * time.Second)
	first.hook, second.hook = nil, nil
	require.False(t, c.awaitDecision())
}

func TestRestore_OutlastsAFailoverBeforeItIsRecorded(t *testing.T) {
	c := newCluster(t)
	only := c.startReplica(&memory.Outside{})
	c.advanceTime(time.Second)
	backup := c.db.Snapshot()
	registerNode(t, only.Engine, "node-a")

	c.db.Restore(backup, memory.FileCopy)
	only.hook = func(p memory.Point) error {
		if p.Call == "RegisterReplica" {
			return errors.New("connection reset")
		}
		return nil
	}
	require.Error(t, only.Renew(t.Context()))
	only.hook = nil

	require.True(t, c.failOver(c.db.Snapshot()), "it is a data loss")
	require.True(t, only.DataLoss().IsManual())
}
