package operator

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func TestRestore_TellsARemovedNodeToEnrolAgain(t *testing.T) {
	t.Parallel()
	nodes := []*pb.Node{
		{Name: "n1", Tenants: []string{"acme"}, State: nodeRemoved},
		{Name: "n1", Tenants: []string{"globex"}, State: nodeRevoked},
	}
	for tenant, want := range map[string]string{
		"acme":    "Enrol it again with a new join token",
		"globex":  "n1 may reconnect",
		"initech": "n1 may reconnect",
	} {
		wasRemoved := isListedAsRemoved(nodes, nodeDecision{node: "n1", tenants: []string{tenant}})
		require.Contains(t, describeRestoredNode("n1", wasRemoved), want, tenant)
	}
}
