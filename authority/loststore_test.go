package authority

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func TestRecover_NeedsTheRevocationsForAnEmptyStoreWithoutAMarker(t *testing.T) {
	onBothStores(t, func(t *testing.T, kind string) {
		s := newTestSite(t, kind, "")
		recoverWith := func(revoked ...string) error {
			_, err := RecoverWithRevocations(t.Context(), s.cfg, "the machine is gone", revoked, zap.NewNop())
			return err
		}
		_, err := Recover(t.Context(), s.cfg, "the machine is gone", zap.NewNop())
		require.ErrorIs(t, err, ErrDecisionsLost)
		require.ErrorContains(t, recoverWith("lab-*"), "knows no node that a pattern could match")
		require.NoError(t, recoverWith("node-7", "node-7"))
		require.ErrorContains(t, recoverWith("node-8"), "the store is not empty")
		_, err = Recover(t.Context(), s.cfg, "once more", zap.NewNop())
		require.NoError(t, err)

		e := s.start().state.engine.Load()
		require.True(t, e.History().MayLackLeases)
		require.True(t, e.DataLoss().IsManual(), "a second recovery is no way around the operator")
		list, err := s.scopes.ListNodes(s.admin, &pb.ListNodesRequest{})
		require.NoError(t, err)
		require.Len(t, list.GetNodes(), 1)
		require.Equal(t, "revoked", list.GetNodes()[0].GetState())
	})
}

func TestRecover_DistrustsTheMarkerOfAnAccidentalStart(t *testing.T) {
	onBothStores(t, func(t *testing.T, kind string) {
		s := newTestSite(t, kind, "").start()
		s.stop()
		_, err := RecoverWithRevocations(t.Context(), s.cfg, "lost", []string{"node-7"}, zap.NewNop())
		require.ErrorContains(t, err, "the store is not empty")
		_, err = Recover(t.Context(), s.cfg, "lost", zap.NewNop())
		require.ErrorIs(t, err, ErrDecisionsLost)

		s.useEmptyStore(kind)
		_, err = Recover(t.Context(), s.cfg, "lost", zap.NewNop())
		require.ErrorIs(t, err, ErrDecisionsLost)
		_, err = RecoverWithRevocations(t.Context(), s.cfg, "lost", []string{"node-7"}, zap.NewNop())
		require.NoError(t, err)
		_, err = Recover(t.Context(), s.cfg, "once more", zap.NewNop())
		require.NoError(t, err)
	})
}

func TestRecover_KeepsRevocationsAndNeedsAnOperatorAfterEachLoss(t *testing.T) {
	onBothStores(t, func(t *testing.T, kind string) {
		s := newTestSite(t, kind, "")
		loseAndRecover := func() Recovery {
			s.useEmptyStore(kind)
			r, err := Recover(t.Context(), s.cfg, "lost again", zap.NewNop())
			require.NoError(t, err)
			return r
		}
		_, err := RecoverWithRevocations(t.Context(), s.cfg, "lost", []string{"node-7"}, zap.NewNop())
		require.NoError(t, err)
		require.True(t, loseAndRecover().NeedsOperator, "before any start")
		s.start().stop()
		require.True(t, loseAndRecover().NeedsOperator, "after a replica has rewritten the file")

		e := s.start().state.engine.Load()
		eventually(t, func(t require.TestingT) {
			list, err := s.scopes.ListNodes(s.admin, &pb.ListNodesRequest{})
			require.NoError(t, err)
			require.Len(t, list.GetNodes(), 1)
			require.Equal(t, "revoked", list.GetNodes()[0].GetState())
		})
		require.NoError(t, e.EndManualRecovery(t.Context(), *e.DataLoss()))
		s.stop()
		require.True(t, loseAndRecover().NeedsOperator, "after the operator has ended the recovery before")
	})
}
