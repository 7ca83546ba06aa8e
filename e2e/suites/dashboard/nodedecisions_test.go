package dashboard_test

import (
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/e2e/cluster"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func TestRevokedNode_FailsItsWaitingJobs(t *testing.T) {
	t.Parallel()
	const exitRefused = 117
	s := startStack(t, cluster.Serving{})
	s.acquireScopes(s.startNode("node-a", "", steadySession()), "deployment:web-6", prod)
	revoked := s.startNode("node-b", "", steadySession())
	waiting := s.startJob(revoked, "deployment:web-7", prod)

	s.mustRun("nodes", "revoke", "node-b", "--reason", "stolen")
	code, log := waiting.wait()
	require.Equal(t, exitRefused, code, log)
	require.Regexp(t, `was not granted: node node-b was revoked by person:admin .*: stolen\. Run the job on another node\. .*forgeyard nodes restore`, log)

	code, log = s.RunAsJob(revoked, "acquire", "--scope", prod, "--wait", "1h", "--for", "1m")
	require.Equal(t, exitRefused, code, log)
	require.Contains(t, log, "node node-b was revoked")

	request := &pb.HoldRequest{Scope: prod, Holder: &pb.Holder{Kind: "run", Id: "api"}, Wait: durationpb.New(time.Hour)}
	_, err := revoked.Local().Acquire(t.Context(), request)
	require.ErrorContains(t, err, "was not acquired: node-revoked: node node-b was revoked")
}

func TestSecondRevocation_NamesTheFirst(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	s.startNode("node-a", "", steadySession())
	v := s.signInAsAdmin()
	form := v.waitForText("/revoke?n=node-a", "Type the name")
	require.NotContains(t, s.mustRun("nodes", "revoke", "node-a", "--reason", "stolen"), "already")

	result := v.press(form, "Revoke node-a", "reason", "sold", "name", "node-a").Text()
	require.Regexp(t, `node-a was revoked already\.\s+It was revoked by admin at .*stolen`, result)
	require.Regexp(t, `was revoked already by person:admin on .*: sold`, s.mustRun("nodes", "revoke", "node-a", "--reason", "again"))
}

func TestSecondDrain_NamesTheFirst(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	s.acquireScopes(s.startNode("node-a", "", steadySession()), "deployment:web-6", prod)
	v := s.signInAs("oncall-2")
	form := v.open("/drain?s=" + prod)
	s.mustRun("drain", prod, "--cause", "unhealthy", "--reason", "no console")

	result := v.press(form, "Drain prod", "reason", "new cable").Text()
	require.Regexp(t, `Nothing was changed\..*was drained already by admin at .*no console`, result)
	code, log := s.RunAsOperator("drain", prod, "--cause", "other", "--reason", "again")
	require.NotZero(t, code)
	require.Regexp(t, `nothing was changed: it was drained already by person:admin on .*no console`, log)
	require.Contains(t, log, "reservation-conflict", "scripts read the code")
}

func TestRestartedAuthority_CallsNoNodeSilent(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	session := shortSession()
	session.TTL, session.UncertainAfter, session.Margin = 15*time.Second, 9*time.Second, 3*time.Second
	node := s.startNode("node-a", "", session)
	s.acquireScopes(node, "deployment:web-6", prod)
	require.NoError(t, node.Pause()) // so that it does not reconnect
	t.Cleanup(func() { _ = node.Resume() })
	require.NoError(t, s.Authority.Stop())
	<-time.After(session.TTL) // the outage; nothing runs that could signal its length
	require.NoError(t, s.Authority.Restart(t.Context()))

	v := s.signInAs("oncall-1")
	blamesNode := regexp.MustCompile(`(is|are|went) silent|\(its session has expired`)
	require.NotRegexp(t, blamesNode, v.open("/").Text())
	require.NotRegexp(t, blamesNode, v.open("/nodes").Text())
	require.Regexp(t, `node-a +admitted +yes .*reconnecting`, s.mustRun("nodes"))
	require.NotRegexp(t, blamesNode, s.mustRun("explain", prod))
	v.waitForText("/nodes", "is silent")
}
