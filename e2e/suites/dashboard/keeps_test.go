package dashboard_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// keepAfterFailure leaves prod kept for the pipeline p, with a job of another pipeline waiting. It returns that request.
func keepAfterFailure(t *testing.T, s *stack, node *cluster.Sidecar) (request string) {
	_, out := s.RunAsJob(node, "run", "--scope", prod, "--holder", "run:maker", "--by", "kim", "--lock-only",
		"--lineage", "p", "--keep-for", "2h", "--keep-despite-failure", "--ordinal", "43", "--", "false")
	require.Contains(t, out, "is kept for the next job of p")
	s.startJob(node, "run:other", prod)
	return regexp.MustCompile(`run:other .* (\w{26})\b`).FindStringSubmatch(s.mustRun("waiters"))[1]
}

func TestKeep_EveryViewSaysWhoMadeItAndUntilWhen(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	node := s.startNode("node-a", "", steadySession())
	v := s.signInAsAdmin()
	request := keepAfterFailure(t, s, node)

	for _, c := range []struct{ command, want string }{
		{"explain " + prod, `(?s)by run:maker until 2.*The keep was made by run:maker \(started by kim\)`},
		{"explain " + prod + " -o json", `(?s)"until": "2.*"kept_by": \{.*"maker"`},
		{"leases", `kept by run:maker .*, at 2`},
		{"leases --wide", `kept by run:maker .*, at 2.*kim`},
		{"leases -o json", `"kept-by": "run:maker"`},
		{"scopes", `pipeline:p; kept by run:maker until 2`},
		{"scopes -o json", `(?s)"keeps".*"kim".*"until": "2.*"maker"`},
	} {
		t.Run(c.command, func(t *testing.T) {
			_, out := s.RunAsOperator(strings.Fields(c.command)...)
			require.Regexp(t, c.want, out)
		})
	}

	s.Env = slices.DeleteFunc(s.Env, func(entry string) bool { return strings.HasPrefix(entry, "FORGEYARD_CONFIG=") })
	for _, command := range []string{"explain " + prod, "sidecar status", "run --scope " + prod + " -- true"} {
		t.Run("as a job: "+command, func(t *testing.T) {
			_, out := s.RunAsJob(node, strings.Fields(command)...)
			require.Regexp(t, `by run:maker.*started by kim`, out)
			require.Contains(t, out, " until 2")
		})
	}

	for _, c := range []struct{ path, want string }{
		{"/", "kept by run maker until"},
		{"/leases", "kept by run maker until"},
		{"/scopes", "kept by run maker until"},
		{"/waiting", "kept by run maker until"},
		{scopePage(prod), "at most. The keep was made by run maker (started by kim)"},
		{"/job?id=" + request, "UTC. The keep was made by run maker (started by kim)"},
		{"/force-release?s=" + prod, "UTC. The keep was made by run maker (started by kim)"},
	} {
		t.Run(c.path, func(t *testing.T) { visitor{t, v.Client}.waitForText(c.path, c.want) })
	}
}

func TestKeep_EveryViewShowsTheSharedJobsBesideIt(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	node := s.startNode("node-a", "", steadySession())
	v := s.signInAsAdmin()
	request := keepAfterFailure(t, s, node)
	s.startJob(node, "run:api", prod, "--shared", "--if-kept", "--lineage", "p/api")
	s.startJob(node, "run:web", prod, "--shared", "--if-kept", "--lineage", "p/web")

	_, out := s.RunAsOperator("explain", prod)
	require.Regexp(t, `(?s)in shared mode.*Shared jobs run beside the keep.*ends only the keep.*run:api.*force-release.*run:web.*force-release`, out)
	for _, c := range []struct{ path, want string }{
		{"/scopes", "3 holders (shared)"},
		{"/waiting", "pipeline p and 2 shared holders"},
		{scopePage(prod), "2 shared jobs run beside the keep"},
		{"/job?id=" + request, "Its shared jobs can run for longer"},
	} {
		t.Run(c.path, func(t *testing.T) { visitor{t, v.Client}.waitForText(c.path, c.want) })
	}

	form := v.click(v.open(scopePage(prod)), "force release p").Text()
	require.Contains(t, form, "The shared jobs beside it run on.")
	require.Regexp(t, `Jobs that keep waiting\s+other`, form)
}
