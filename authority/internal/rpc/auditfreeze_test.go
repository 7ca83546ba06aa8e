package rpc_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func TestListAudit_HasTheFreezesThatCoverAScope(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.join("node-a", "acme").runJob(t, workCommand(0, ""), succeeded())
	b.freezeFor("acme/environment:*", "oldest")
	b.freezeFor(live, "by name")
	b.freezeFor("acme/environment:other*", "of others")
	b.freezeFor("acme/*", "newest")

	var reasons []string
	request := &pb.ListAuditRequest{Scope: live, Action: []string{"freeze-made"}, Limit: 1}
	for range 3 {
		page, err := b.as("reader").ListAudit(t.Context(), request)
		require.NoError(t, err)
		require.EqualValues(t, 3, page.GetTotal())
		require.Len(t, page.GetEntries(), 1)
		reasons = append(reasons, page.GetEntries()[0].GetReason())
		request.PageToken = page.GetNextPageToken()
	}
	require.Empty(t, request.GetPageToken())
	for i, want := range []string{"newest", "by name", "oldest"} {
		require.Contains(t, reasons[i], want)
	}

	page, err := b.as("reader").ListAudit(t.Context(), &pb.ListAuditRequest{Scope: live, Action: []string{"freeze-released"}})
	require.NoError(t, err)
	require.Empty(t, page.GetEntries())
}
