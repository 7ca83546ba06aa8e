package gate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestARefusalNamesTheSuccessorAsTheFirstReleaseDid(t *testing.T) {
	t.Parallel()
	successor := &lease.Summary{Holder: lease.HolderOf("deployment:web-42"), Node: "node-b", Epoch: 2}
	require.Contains(t, lostRefusal(&ownership.Term{Successor: successor}).Detail, "was lost: deployment web-42 on node-b holds it with epoch 2; nothing was sent")
}

func TestARefusalHidesTheEpochOfASharedLease(t *testing.T) {
	t.Parallel()
	lost := &ownership.Term{Epoch: 77, Grant: ownership.Grant{Shared: true}}
	require.NotContains(t, lostRefusal(lost).Detail, "77")
}
