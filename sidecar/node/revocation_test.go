package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

var revocation = node.NotRegistered{Answer: lease.Answer{Code: lease.Rejected, Reason: lease.NodeRevoked, Detail: "revoked by person:sre: stolen"}}

func requireRevoked(t *testing.T, n node.Notice) {
	t.Helper()
	require.True(t, n.Final)
	require.Equal(t, ownership.Refused, n.Reason)
	require.Equal(t, string(lease.NodeRevoked), n.Cause)
	require.Regexp(t, "by person:sre: stolen.*forgeyard nodes restore", n.Detail)
	require.Nil(t, n.Successor)
}

func TestRevocation_FailsAWaitingRequest(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.queueRequest()
	b.applyEvent(revocation)
	requireRevoked(t, b.notices[key])
}

func TestRevocation_FailsALaterRequestAtTheEndOfItsWait(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.applyEvent(revocation)
	key := b.startRequest()
	require.False(t, b.notices[key].Final, "the node may have been restored")
	b.advanceClock(time.Hour)
	requireRevoked(t, b.notices[key])
}

func TestRefusedRegistration_KeepsARequestForAnyOtherReason(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.queueRequest()
	b.applyEvent(node.NotRegistered{Answer: lease.Answer{Code: lease.Rejected, Reason: lease.NodeConflict}})
	require.False(t, b.notices[key].Final)
}
