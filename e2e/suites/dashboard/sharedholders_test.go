package dashboard_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestSharedHolders_EveryViewNamesTheModeAndPromisesNoBlock(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	node := s.startNode("node-a", "", steadySession())
	v := s.signInAsAdmin()
	s.startJob(node, "run:test-1", prod, "--shared")
	s.startJob(node, "run:test-2", prod, "--shared")
	_, refusal := s.RunAsJob(node, "run", "--scope", prod, "--", "true")
	require.Regexp(t, `held by run:test-1 .*its lease is shared`, refusal)
	s.startJob(node, "run:deploy", prod)
	s.startJob(node, "run:test-3", prod, "--shared")
	request := regexp.MustCompile(`run:test-3 .* (\w{26}) +shared\n`).FindStringSubmatch(s.mustRun("waiters"))[1]

	for _, c := range []struct{ command, want string }{
		{"explain " + prod, `(?s)is owned \(epoch \d+\), in shared mode.*held by run:test-1 \(shared\).*held by run:test-2 \(shared\).*force-release.*force-release`},
		{"explain " + prod + " -o json", `(?s)"holders".*"test-1".*"test-2".*"holder_count": 2`},
		{"explain " + request, `(?s)^run:test-3 \(shared\).*run:test-1 \(shared\).*run:test-2 \(shared\).*run:deploy on`},
		{"evidence " + prod, `(?s)held by run:test-1 \(shared\).*held by run:test-2 \(shared\)`},
		{"leases", `run:test-2 .* live .* shared\n`},
		{"waiters", `run:test-3 .* queue .* shared\n`},
		{"scopes", `held +run:test-\d, run:test-\d .* shared\n`},
	} {
		t.Run(c.command, func(t *testing.T) {
			_, out := s.RunAsOperator(strings.Fields(c.command)...)
			require.Regexp(t, c.want, out)
		})
	}

	s.Env = slices.DeleteFunc(s.Env, func(entry string) bool { return strings.HasPrefix(entry, "FORGEYARD_CONFIG=") })
	for _, c := range []struct{ command, want string }{
		{"explain " + prod, `(?s)in shared mode.*held by run:test-1 \(shared\).*held by run:test-2 \(shared\)`},
		{"sidecar status", `(?s)run:test-\d +- +owned [^\n]* shared\n.*run:deploy +run:test-1 on node-a \(shared\)`},
	} {
		t.Run("as a job: "+c.command, func(t *testing.T) {
			_, out := s.RunAsJob(node, strings.Fields(c.command)...)
			require.Regexp(t, c.want, out)
		})
	}

	for _, c := range []struct{ path, want string }{
		{"/", "run test-2 (shared)"},
		{"/leases", "run test-2 (shared)"},
		{"/node?n=node-a", "run test-2 (shared)"},
		{"/scopes", "2 jobs (shared)"},
		{"/waiting", "2 shared holders"},
		{"/find?q=test-", "run test-3 (shared)"},
		{scopePage(prod), "is held by 2 jobs in shared mode"},
		{"/job?id=" + request, "run test-1 (shared), run test-2 (shared)"},
		{"/job?id=" + request, "both shared and ordinary jobs go before it"},
	} {
		t.Run(c.path, func(t *testing.T) {
			p := visitor{t, v.Client}.waitForText(c.path, c.want)
			require.NotContains(t, p.Text(), "1048576")
		})
	}

	form := v.click(v.open(scopePage(prod)), "force release test-2").Text()
	require.Contains(t, form, "The end of a shared lease blocks nothing.")
	require.Regexp(t, `Leases that continue\s+test-1 \(shared\)`, form)
	require.NotContains(t, form, "Scopes blocked")
	require.Contains(t, v.click(v.open(scopePage(prod)), "run test-1 (shared)").Text(), "it has no fencing token")
}
