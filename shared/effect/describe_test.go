package effect_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
)

const (
	saysNoResponse  = "got no response"
	saysConnection  = "the connection to db"
	saysOnlyUnknown = "ended with an unknown outcome"
)

func describe(cause effect.UnknownCause, operation, reason string) string {
	return effect.Effect{State: effect.Unknown, Provider: "db", Operation: operation, Reason: reason, UnknownCause: cause}.DescribeUnknown()
}

func TestDescribeUnknown_FollowsTheCauseAndNoText(t *testing.T) {
	t.Parallel()
	require.Contains(t, describe(effect.CauseNoResponse, "PUT /plan", "it was reworded"), saysNoResponse)
	require.Contains(t, describe(effect.CauseConnection, "connect", "no response: cut"), saysConnection)
	require.Contains(t, describe(effect.CauseOther, "connect the peers", "restarted"), saysOnlyUnknown)
	require.Contains(t, describe("of a later release", "PUT /plan", "no response: cut"), saysOnlyUnknown)
}

func TestDescribeUnknown_ReadsTheTextsOfAnOlderRelease(t *testing.T) {
	t.Parallel()
	require.Contains(t, describe("", "PUT /plan", "no response: cut"), saysNoResponse)
	require.Contains(t, describe("", "connect db:5432", "restarted"), saysConnection)
	require.Contains(t, describe("", "PUT /plan", "restarted"), saysOnlyUnknown)
}

func TestOutcome_WritesThePrefixThatOlderReleasesRead(t *testing.T) {
	t.Parallel()
	_, reason := effect.Outcome(effect.Attempt{Sent: effect.Partly, Cause: "cut"})
	require.Equal(t, "no response: cut", reason)
}

func TestName_LeavesOutTheProviderOfAnAddress(t *testing.T) {
	t.Parallel()
	for operation, want := range map[string]string{
		"connect web1:22":   "ssh to web1",
		"connect [::1]:22":  "ssh to [::1]",
		"connect web1:5432": "the connection to web1:5432",
		"connect":           "the connection to all",
		"connect the peers": "connect the peers at all",
	} {
		require.Equal(t, want, effect.Effect{Provider: "all", Operation: operation}.Name())
	}
}
