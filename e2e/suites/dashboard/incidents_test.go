package dashboard_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/relay"
	"github.com/forgeyard/concurrency/e2e/web"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// Each incident takes at most two commands, and at most two clicks from the first page. With -v the
// tests print what the person on call sees.

// runShell runs a command line in a shell.
func (s *stack) runShell(line string) string {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), "sh", "-c", line)
	cmd.Env = s.Env
	out, err := cmd.CombinedOutput()
	require.NoError(s.t, err, "%s\n%s", line, out)
	lines := strings.Split(string(out), "\n")
	if len(lines) > 24 {
		lines = append(append(lines[:4], "..."), lines[len(lines)-6:]...)
	}
	s.t.Logf("$ %s\n%s", line, strings.Join(lines, "\n"))
	return string(out)
}

// advisedCommand returns the command that `blocked` has printed after a text, filled in.
func advisedCommand(t *testing.T, output, after string) string {
	t.Helper()
	found := regexp.MustCompile(after + `, then: (forgeyard .*)`).FindStringSubmatch(output)
	require.NotNil(t, found, output)
	return strings.NewReplacer("OUTCOME", "failed", "TEXT", "'looked at the provider'").Replace(found[1])
}

// followLinks waits for a text on the first page, and follows links from there.
func (v visitor) followLinks(text string, labels ...string) *web.Page {
	v.t.Helper()
	require.LessOrEqual(v.t, len(labels), 2)
	p := v.waitForText("/", text)
	for _, label := range labels {
		p = v.click(p, label)
	}
	v.t.Logf("first page > %s: %.300s", strings.Join(labels, " > "), p.Text())
	return p
}

func TestIncidentA_AProductionDeploymentWaits(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	node := s.startNode("node-a", "", steadySession())
	for range 3 {
		require.NoError(t, s.JobCommand(node, "run", "--scope", prod, "--", "true").Run())
	}
	s.startJob(node, "deployment:web-6", prod, originFlags("48213", "storefront")...)
	s.startJob(node, "deployment:web-7", prod)

	require.Regexp(t, `(?s)web-6.*storefront.*runs/48213.*usually.*web-7`, s.runShell("forgeyard concurrency explain "+prod))
	require.Regexp(t, `held by deployment web-6 for .*, usually .* CI job of storefront.*1st deployment web-7`,
		s.signInAs("developer").followLinks("1 job waits", "Waiting", prod).Text())
}

func TestIncidentB_ANodeIsGoneInTheMiddleOfACall(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	node := s.startNode("node-a", "", shortSession())
	for _, scope := range []string{prod, billing} {
		s.sendHangingWrite(s.acquireScopes(node, "deployment:web-6", scope), "/plans/"+scope[len("acme/environment:"):])
		s.waitForOutput("started", "evidence", scope)
	}
	require.NoError(t, node.Kill())
	s.waitForOutput(billing, "blocked")
	s.waitForOutput(prod, "blocked")

	seen := s.runShell("forgeyard concurrency blocked")
	require.Contains(t, seen, "PUT /plans/billing at plans")
	require.Contains(t, s.runShell(advisedCommand(t, seen, "check the provider")), "open: 1, refused: 0")

	v := s.signInAs("oncall-1")
	form := v.followLinks("1 scope is closed because node node-a went silent", "Check and reopen")
	require.Contains(t, form.Text(), "PUT /plans/prod")
	done := v.press(form, "Reopen prod", "seen", "plan 2 is there")
	require.Contains(t, done.Text(), "1 scope is open again.")
	require.NotContains(t, s.mustRun("blocked"), "acme/")
}

// failedOver returns a stack with 42 blocked scopes. Their node and the only replica died with the
// database, in the middle of one call.
func failedOver(t *testing.T) *stack {
	primary, err := pgtest.New(t.Context(), pgtest.Options{})
	require.NoError(t, err)
	t.Cleanup(primary.Stop)
	address := func(db *pgtest.Server) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(db.Port)) }
	way, err := relay.New(address(primary))
	require.NoError(t, err)
	t.Cleanup(way.Close)
	s := startStack(t, cluster.Serving{
		PostgresURL: "postgres://postgres@" + way.Addr + "/postgres?sslmode=disable",
		Timing:      map[string]any{"max_ttl": shortSession().TTL.String(), "sweep": "200ms", "sweep_grace": "500ms"},
	})
	node, scopes := s.startNode("node-a", "", shortSession()), serviceScopes(42)
	s.startNode("node-b", "", shortSession())
	s.acquireScopes(node, "deployment:fleet-7", scopes[1:]...)
	s.sendHangingWrite(s.acquireScopes(node, "deployment:web-6", scopes[0]), "/plans/web")
	s.waitForOutput("started", "evidence", scopes[0])
	standby, err := pgtest.New(t.Context(), pgtest.Options{Basebackup: primary})
	require.NoError(t, err)
	t.Cleanup(standby.Stop)

	require.NoError(t, node.Kill())
	require.NoError(t, s.Authority.Kill())
	primary.Kill()
	require.NoError(t, standby.Promote(t.Context()))
	way.Target(address(standby))
	way.Cut()
	require.NoError(t, s.Authority.Restart(t.Context()))
	s.waitForOutput("41 of 42 had no request in flight", "blocked")
	s.waitForOutput("--without node-a --seen", "blocked")
	s.waitForOutput(`"time_pause": false`, "status", "-o", "json")
	return s
}

func TestIncidentC_AFailoverBlocks42Scopes(t *testing.T) {
	t.Parallel()
	t.Run("commands", func(t *testing.T) {
		t.Parallel()
		s := failedOver(t)
		seen := s.runShell("forgeyard concurrency blocked")
		require.Contains(t, s.runShell(advisedCommand(t, seen, "check the services")), "open: 41, refused: 0, left out: 1")
		require.Contains(t, s.mustRun("status"), "scopes closed    1\n")
	})
	t.Run("pages", func(t *testing.T) {
		t.Parallel()
		s := failedOver(t)
		v := s.signInAs("oncall-1")
		form := v.followLinks("42 scopes are closed because the database was restored or failed over", "Decide 42", "tick all")
		require.Contains(t, v.press(form, "Reopen the ticked", "seen", "all run").Text(), "Nothing was changed. 41 stay closed.", "node-a was not named")
		done := v.press(form, "Reopen the ticked", "seen", "all run", "without", form.Value("without"), "command", v.open("/blocked").Value("command"))
		require.Contains(t, done.Text(), "41 scopes are open again. Back to the other 1")
	})
}

func TestIncidentD_SomebodyForceReleasedLastNight(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	h := s.acquireScopes(s.startNode("node-a", "", steadySession()), "deployment:web-5", prod)
	s.mustRun("force-release", prod, "--epoch", strconv.FormatUint(h.GetEpoch(), 10), "--reason", "hangs, owner agreed")

	require.Regexp(t, `person:admin +force-released.*hangs, owner agreed`, s.runShell("forgeyard concurrency audit --since 'yesterday 18:00' --people"))
	require.Contains(t, s.signInAs("developer").followLinks("", "Audit").Text(), "admin force-released "+prod+" hangs, owner agreed")
}

func TestIncidentE_ANodeFlaps(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	s.startNode("node-a", "", steadySession())
	session := quicklyUncertainSession()
	session.UncertainAfter = 3 * time.Second
	node := s.startNode("node-d", "", session)
	s.acquireScopes(node, "deployment:web-6", prod)
	s.pauseRepeatedly(node, 2)

	s.waitForOutput("flapping", "nodes")
	require.Regexp(t, `node-d .*stood-still`, s.runShell("forgeyard concurrency nodes --health"))
	require.Contains(t, s.signInAs("developer").followLinks("node-d failed to renew in time", "See the node").Text(), "The sidecar was paused")
}

func TestABlockedScopeShowsItsPendingProbe(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	plans := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	t.Cleanup(plans.Close)
	node := s.StartSidecar(cluster.SidecarConfig{
		Node:      "node-a",
		Session:   cluster.LongSession(),
		Providers: []cluster.Provider{{Name: "plans", URL: plans.URL, Profile: "http"}},
	})
	out, err := s.JobCommand(node, "run", "--scope", prod, "--", "sh", "-c", `curl -sS -X PUT -d v2 "$FORGEYARD_URL_PLANS/plans/prod"`).CombinedOutput()
	require.Contains(t, string(out), "a probe for its outcome is due at", "%v", err)

	text := s.signInAs("oncall-1").open("/scope?s=" + prod).Text()
	require.Contains(t, text, "a probe for its outcome is due at")
	require.Contains(t, text, "An operator is needed only if the scope is still blocked after")
	require.NotContains(t, text, "if its route has")
}

func TestSilentHolder_PagesNameTheScopeAndWhatWillHappen(t *testing.T) {
	t.Parallel()
	c := &scene{stack: &stack{t: t}}
	healthy := c.start(cluster.Serving{})
	session := shortSession()
	session.Grace = 30 * time.Minute
	dying := c.startNode("node-b", "", session)
	c.acquireScopes(dying, "run:web-6", prod)
	c.startJobs(healthy, prod, "web-7", "web-8")
	require.NoError(t, dying.Kill())

	page := c.v.waitForText(scopePage(prod), "If node node-b stays silent, run:web-6 loses its lease at")
	require.Contains(t, page.Text(), "The scope is then blocked until an operator has checked")
	require.NotContains(t, page.Text(), "Let it run")
	require.Regexp(t, `(?s)web-7.*The job is rejected at.*web-8.*The job is rejected at`, page.Text())

	home := c.v.waitForText("/", "It holds "+prod)
	require.Contains(t, home.Text(), "2 jobs wait because of")
}
