//go:build linux

package run

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestHandleJobEvent_AsksAgainOnlyForAnotherBlock(t *testing.T) {
	t.Parallel()
	blocked := func(id, text string) ownership.Place {
		return ownership.Place{Parked: text, ParkedFor: lease.ScopeBlocked, BlockID: id}
	}
	awaitsReports := ownership.Place{Parked: "a restore", ParkedFor: lease.HistoryCut, BlockID: "1"}
	for name, tc := range map[string]struct {
		before, now ownership.Place
		want        bool
	}{
		"the first block":               {ownership.Place{}, blocked("1", "two effects"), true},
		"an effect was resolved":        {blocked("1", "two effects"), blocked("1", "one effect"), false},
		"another block with equal text": {blocked("1", "one effect"), blocked("2", "one effect"), true},
		"the reports are overdue":       {awaitsReports, blocked("1", "a restore"), true},
		"the scope was reopened":        {blocked("1", "one effect"), ownership.Place{}, false},
		"no id, another text":           {blocked("", "two effects"), blocked("", "one effect"), false},
		"the id is back":                {blocked("", "one effect"), blocked("2", "one effect"), true},
		"the id is lost":                {blocked("1", "one effect"), blocked("", "one effect"), false},
	} {
		c := checker{job: &acquirer{}, result: make(chan checkGrant)} // a request is pending
		c.handleJobEvent(t.Context(), client.Event{Place: tc.before})
		c.askAgain = false
		c.handleJobEvent(t.Context(), client.Event{Place: tc.now})
		require.Equal(t, tc.want, c.askAgain, name)
	}
}

func TestExplainCheckRefusal_RetriesWhatAPolicyForbids(t *testing.T) {
	t.Parallel()
	for cause, want := range map[lease.Reason]bool{lease.NotAllowed: true, lease.ScopeQuarantined: false, lease.VersionConflict: false} {
		refused := &client.RefusedError{Reason: string(ownership.Refused), Cause: string(cause)}
		require.Equal(t, want, explainCheckRefusal(scope.Scope{}, refused).temporary, cause)
	}
}
