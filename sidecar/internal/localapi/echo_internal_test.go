package localapi

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestIsEchoOfRelease_OnlyIfTheNoticeHasNoNews(t *testing.T) {
	t.Parallel()
	owned := node.Notice{State: ownership.Owned, Deadline: 10}
	echo := owned
	echo.State, echo.Reason = ownership.Releasing, ownership.ReleasedByCaller
	conn := withRunningReleases(t.Context())
	unmark := markRelease(conn, echo.Key)
	require.True(t, isEchoOfRelease(conn, &owned, &echo))
	require.False(t, isEchoOfRelease(withRunningReleases(t.Context()), &owned, &echo), "another connection")
	require.False(t, isEchoOfRelease(conn, &echo, &echo), "a later notice")
	for name, addNews := range map[string]func(*node.Notice){
		"a renewal":      func(n *node.Notice) { n.Deadline++ },
		"an end time":    func(n *node.Notice) { n.EndsAt++ },
		"a loss":         func(n *node.Notice) { n.State = ownership.Lost },
		"the end":        func(n *node.Notice) { n.State = ownership.Unowned },
		"another reason": func(n *node.Notice) { n.Reason = ownership.CallerGone },
		"a grace":        func(n *node.Notice) { n.Grace = true },
		"a reset hook":   func(n *node.Notice) { n.Cleaning = true },
		"more scopes":    func(n *node.Notice) { n.More = make([]ownership.Term, 1) },
	} {
		n := echo
		addNews(&n)
		require.False(t, isEchoOfRelease(conn, &owned, &n), name)
	}
	unmark()
	require.False(t, isEchoOfRelease(conn, &owned, &echo), "the call has returned")
}
