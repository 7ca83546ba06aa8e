package dashboard_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestPages_ShowWhenALeaseEnds(t *testing.T) {
	t.Parallel()
	const phone = "acme/device:rack-1"
	s := startStack(t, cluster.Serving{More: deviceInventory()})
	session := steadySession()
	session.Grace = 40 * time.Minute
	node := s.startNode("node-a", "", session)
	borrow := func(device, period string) {
		out, err := s.JobCommand(node, "acquire", "--scope", device, "--wait", "1m", "--for", period).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	borrow(phone, "3h")
	v := s.signInAs("oncall-1")
	for _, path := range []string{"/devices", "/leases", scopePage(phone), "/node?n=node-a"} {
		require.Regexp(t, `until .{1,20} UTC`, v.waitForText(path, " until ").Text(), path)
	}
	require.Regexp(t, `Its leases end in 4\d`, v.open("/node?n=node-a").Text(), "the time includes the grace")

	borrow("acme/device:rack-2", "1ms")
	v.waitForText("/leases?state=ended", "its time was over")
}
