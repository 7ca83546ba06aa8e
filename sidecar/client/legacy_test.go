package client

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func TestCauseOfEvent_ReadsTheDetailOfAnOlderSidecar(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ reason, detail, want string }{
		{"refused", "the scope is busy", "busy"},
		{"wait-timeout", "the scope is busy: other requests are served first", "busy"},
		{"wait-timeout", "the scope is busy: east came back and has no response from west, which may own acme/* now", "site-waits"},
		{"wait-timeout", "the scope is busy: acme/* is being handed over to site west", "handover"},
		{"wait-timeout", "the scope is busy: the database may have lost data: a holder that it no longer knows may still act for 3s", "history-cut"},
		{"group-busy", "group-busy: a planned switchover of the database is in progress", "switchover"},
		{"group-busy", "group-busy: run:7 is running already", "group-busy"},
		{"refused", "foreign-tenant: this node is for acme", "foreign-tenant"},
		{"outdated", "outdated: 42 has succeeded", "outdated"},
		{"refused", "write cache: no space left on device", ""},
	} {
		require.Equal(t, c.want, causeOfEvent(&pb.HoldEvent{State: "unowned", Reason: c.reason, Detail: c.detail}), c.detail)
	}
}

func TestCauseOfEvent_PrefersTheField(t *testing.T) {
	t.Parallel()
	require.Equal(t, "recalling", causeOfEvent(&pb.HoldEvent{State: "unowned", Reason: "refused", Cause: "recalling", Detail: "the scope is busy"}))
}

func TestCauseOfEvent_IgnoresTheNameOfAHolder(t *testing.T) {
	t.Parallel()
	event := &pb.HoldEvent{
		State: "unowned", Reason: "group-busy", Holder: &pb.Summary{},
		Detail: "group-busy: run:it came back and left is running already",
	}
	require.Equal(t, "group-busy", causeOfEvent(event))
}
