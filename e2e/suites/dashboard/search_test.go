package dashboard_test

import (
	"html"
	"net/url"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// printedHolder matches the link to a lease or a request, and the small text below it.
var printedHolder = regexp.MustCompile(`<a [^>]*href="/(?:lease|job)\?[^>]*>[^<]*(?:pay-41|test-3|Größe)[^<]*</a>(?: \(shared\))?(?:(?:<br>| )<small>.*?</small>)?`)

// copyHolders returns each text that the pages print for a holder, as a user would copy it.
func (v visitor) copyHolders(paths ...string) (texts []string) {
	for _, path := range paths {
		found := printedHolder.FindAllString(v.open(path).HTML, -1)
		require.NotEmpty(v.t, found, path)
		for _, markup := range found {
			markup = regexp.MustCompile(`<br>`).ReplaceAllString(markup, " ")
			texts = append(texts, html.UnescapeString(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(markup, "")))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(texts)))
}

func TestSearch_FindsHeldAndEndedLeasesByWhatPagesPrint(t *testing.T) {
	t.Parallel()
	const link = "https://ci.example.com/runs/42?attempt=1"
	s := startStack(t, cluster.Serving{})
	node := s.startNode("node-a", "", steadySession())
	v := s.signInAsAdmin()
	scopes := serviceScopes(2)
	jobs := []job{
		s.startJob(node, "deployment:pay-41", prod, "--by", "kim", "--link", link),
		s.startJob(node, "run:test-3", scopes[0], "--shared"),
		s.startJob(node, "run:Größe", scopes[1], "--by", "Jörg"),
	}
	v.waitForText("/leases", "3 leases are held")
	texts := v.copyHolders("/leases", "/node?n=node-a", scopePage(prod), scopePage(scopes[0]), "/find?q=e")
	texts = append(texts, "kim", link, "deployment pay-41", "deployment:pay-41", "pay*41", "run test-3 (shared)", "JÖRG")
	for _, text := range texts {
		t.Run("held: "+text, func(t *testing.T) {
			require.Contains(t, v.open("/leases?q="+url.QueryEscape(text)).Text(), "1 lease is held")
			require.NotContains(t, v.open("/find?q="+url.QueryEscape(text)).Text(), "no current job")
			require.Contains(t, s.mustRun("leases", "--search", text), "node-a")
		})
	}

	for _, j := range jobs {
		j.stop()
		j.wait()
	}
	v.waitForText("/leases?state=ended", "3 leases have ended")
	v.waitForText("/leases", "None is held")
	for _, text := range append(texts, v.copyHolders("/leases?state=ended", "/find?q=e")...) {
		t.Run("ended: "+text, func(t *testing.T) {
			require.Contains(t, v.open("/leases?state=ended&q="+url.QueryEscape(text)).Text(), "1 lease has ended")
			require.Contains(t, v.open("/find?q="+url.QueryEscape(text)).Text(), "It is in 1 ended lease.")
			require.Contains(t, s.mustRun("leases", "--ended", "--search", text), "node-a")
		})
	}
	require.Contains(t, v.open("/leases?state=ended&q=acme/environment:pr").Text(), "1 lease has ended")
	require.Contains(t, v.open("/leases?state=ended&q=nobody").Text(), "Nobody held anything like")
	require.NotContains(t, s.mustRun("leases", "--ended", "--holder", "deployment:pay-4"), "node-a", "--holder is exact")
}

func TestSearch_ShowsPastJobsOfANameAndFindsOperations(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	node := s.startNode("node-a", "", steadySession())
	s.mustRunJob(node, "--scope", "acme/custom:a", "--holder", "run:nightly", "--ordinal", "4141", "--operation", "rollback")
	s.startJob(node, "run:nightly", prod)
	s.startJob(node, "run:night", prod, "--operation", "rollback")
	for holder, flags := range map[string][]string{"run:timed-out": {"--wait", "1s"}, "run:rejected": {"--mode", "reject-new"}} {
		code, out := s.RunAsJob(node, slices.Concat([]string{"run", "--scope", prod, "--holder", holder}, flags, []string{"--", "true"})...)
		require.NotZero(t, code, out)
	}

	v := s.signInAs("oncall-1")
	v.waitForText("/find?q=nightly", "is in no scope, 1 job and no node. It is in 1 ended lease.")
	v.waitForText("/find?q=night", "night waits") // a similar name does not prevent the jump
	found := v.waitForText("/find?q=rollback", "operation rollback").Text()
	require.Regexp(t, `(?s)run nightly.*succeeded.*4141.*rollback`, found)
	for _, name := range []string{"timed-out", "rejected"} {
		page := v.waitForText("/find?q="+name, "It is in 1 request without a grant.")
		require.Contains(t, v.click(page, "run "+name).Text(), name+" did not get")
		require.NotContains(t, s.signInAs("stranger").open("/find?q="+name).Text(), "without a grant")
	}
}
