package engine_test

import (
	"crypto/sha256"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

func (c *cluster) createJoinToken(secret string, uses int) store.JoinToken {
	c.t.Helper()
	token := store.JoinToken{Hash: sha256.Sum256([]byte(secret)), Tenants: []string{"acme"}, UsesLeft: uses, ExpiresAt: c.clock.Now().Add(time.Hour)}
	require.NoError(c.t, c.reader.PutJoinToken(c.t.Context(), token))
	return token
}

func (c *cluster) spendJoinToken(m *member, token store.JoinToken) error {
	_, err := m.Restrictions().SpendJoinToken(c.t.Context(), token.Hash)
	return err
}

// requireUsesLeft compares all stored tokens.
func (c *cluster) requireUsesLeft(want ...int) {
	c.t.Helper()
	stored, err := c.reader.JoinTokens(c.t.Context())
	require.NoError(c.t, err)
	var got []int
	for _, token := range stored {
		got = append(got, token.UsesLeft)
	}
	require.ElementsMatch(c.t, want, got)
}

func TestJoinToken_SurvivesAFailoverThatIsRecovered(t *testing.T) {
	c := newCluster(t)
	first, second, _, _ := c.startTwoReplicas()
	revoked, used := c.createJoinToken("revoked", 9), c.createJoinToken("used", 3)
	standby := c.db.Snapshot()
	require.NoError(t, second.Restrictions().RevokeJoinToken(t.Context(), revoked))
	require.NoError(t, c.spendJoinToken(first, used))
	require.NoError(t, c.spendJoinToken(second, used))

	c.db.Restore(standby, memory.Failover)
	require.ErrorIs(t, c.spendJoinToken(first, revoked), engine.ErrRecovering, "the second replica has not checked in")
	c.requireUsesLeft(9, 2)
	require.False(t, c.awaitDecision())
	c.requireUsesLeft(1)
	require.ErrorIs(t, c.spendJoinToken(first, revoked), store.ErrTokenRefused)
}

func TestJoinToken_AdmitsNobodyIfAFailoverPrecedesItsUse(t *testing.T) {
	c := newCluster(t)
	first, second, _, _ := c.startTwoReplicas()
	revoked := c.createJoinToken("revoked", 9)
	standby := c.db.Snapshot()
	require.NoError(t, second.Restrictions().RevokeJoinToken(t.Context(), revoked))
	first.beforeSpend = func() { c.db.Restore(standby, memory.Failover) }
	require.ErrorIs(t, c.spendJoinToken(first, revoked), engine.ErrRecovering)
}

func TestJoinToken_StaysRevokedIfAFailoverPrecedesTheResponse(t *testing.T) {
	c := newCluster(t)
	first, _, _, _ := c.startTwoReplicas()
	revoked := c.createJoinToken("revoked", 9)
	standby := c.db.Snapshot()
	first.afterCommit = func() { require.False(t, c.failOver(standby)) }
	require.NoError(t, first.Restrictions().RevokeJoinToken(t.Context(), revoked))
	require.Nil(t, first.afterCommit, "the failover has happened")
	c.requireUsesLeft()
}

func TestJoinToken_IsMergedAfterARestoreByAReplicaThatHasOnlyReadIt(t *testing.T) {
	c := newCluster(t)
	first, second, _, _ := c.startTwoReplicas()
	revoked, spent := c.createJoinToken("revoked", 9), c.createJoinToken("spent", 1)
	c.createJoinToken("unused", 5)
	c.maintainRestrictions(second)
	backup := c.db.Snapshot()
	require.NoError(t, first.Restrictions().RevokeJoinToken(t.Context(), revoked))
	require.NoError(t, c.spendJoinToken(first, spent))
	c.advanceTime(time.Minute)
	c.maintainRestrictions(second)
	c.silenceReplica(first)
	c.db.Restore(backup, memory.Dump)

	c.maintainRestrictions(second)
	c.requireUsesLeft(0, 5)
	lines, err := c.reader.FindAudit(t.Context(), store.AuditFilter{Actions: []string{auditaction.RestrictionRestored}}, nil, 10)
	require.NoError(t, err)
	require.Len(t, lines, 2)
}

func TestJoinToken_IsRefusedBeforeTheMerge(t *testing.T) {
	c := newCluster(t)
	only, revoked := c.startReplica(&memory.Outside{}), c.createJoinToken("revoked", 9)
	backup := c.db.Snapshot()
	require.NoError(t, only.Restrictions().RevokeJoinToken(t.Context(), revoked))
	c.db.Restore(backup, memory.Dump)
	c.advanceTime(time.Second)

	require.Positive(t, only.Restrictions().Status().Unmerged)
	require.ErrorIs(t, c.spendJoinToken(only, revoked), store.ErrTokenRefused)
}

func TestJoinToken_IsForgottenWhenItHasExpired(t *testing.T) {
	c := newCluster(t)
	only, revoked := c.startReplica(&memory.Outside{}), c.createJoinToken("revoked", 9)
	backup := c.db.Snapshot()
	require.NoError(t, only.Restrictions().RevokeJoinToken(t.Context(), revoked))
	c.advanceTime(time.Hour + time.Minute)
	c.maintainRestrictions(only)
	c.db.Restore(backup, memory.Dump)
	c.advanceTime(time.Second)

	require.Zero(t, only.Restrictions().Status().Unmerged)
}
