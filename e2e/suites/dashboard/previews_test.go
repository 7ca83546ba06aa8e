package dashboard_test

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// previewCase compares previews with what then happens, for the forms with these paths.
type previewCase struct {
	name  string
	run   func(*scene)
	paths []string
}

func previewCases() []previewCase {
	release := []string{"/force-release"}
	return []previewCase{
		{"force release of a job that exits", releaseJobThatExits, release},
		{"force release of a job that has sent nothing", releaseJobThatHasSentNothing, release},
		{"force release of a job that is killed, then reopen", releaseJobThatIsKilled, []string{"/force-release", "/scope"}},
		{"force release during a call, then open unchecked", releaseDuringCall, []string{"/force-release", "/open-unchecked"}},
		{"force release on a dead node", releaseOnDeadNode, release},
		{"force release with approval, of a share", releaseShareWithApproval, release},
		{"reopen after a node died", reopenAfterNodeDied, []string{"/blocked"}},
		{"freeze and lift", freezeAndLift, []string{"/freeze", "/lift"}},
		{"reserve and cancel, lift a drain", reserveAndCancel, []string{"/reserve", "/lift"}},
		{"drain", drainDevice, []string{"/drain"}},
		{"priority", changePriority, []string{"/priority"}},
		{"revoke", revokeNode, []string{"/revoke"}},
		{"keys", resolveKeys, []string{"/key"}},
		{"sites", moveDomain, []string{"/standby", "/handover", "/cancel-handover", "/take-over", "/open-domain"}},
	}
}

func TestEveryDecisionHasAPreviewCase(t *testing.T) {
	t.Parallel()
	compared := []string{"/sign-in", "/sign-out", "/theme", ""} // these decide nothing, and a form without an action repeats another
	for _, c := range previewCases() {
		compared = append(compared, c.paths...)
	}
	templates, err := filepath.Glob("../../../authority/internal/dashboard/templates/*.html")
	require.NoError(t, err)
	var forms []string
	for _, name := range templates {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		for _, form := range regexp.MustCompile(`<form [^>]*method="post"[^>]*>`).FindAllString(string(text), -1) {
			forms = append(forms, regexp.MustCompile(`/[a-z-]+`).FindString(form))
		}
	}
	slices.Sort(forms)
	slices.Sort(compared)
	require.Equal(t, slices.Compact(forms), slices.Compact(compared), "add the decision to previewCases")
}

func TestThePreviewOfADecisionIsWhatThenHappens(t *testing.T) {
	t.Parallel()
	for _, c := range previewCases() {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			in := &scene{stack: &stack{t: t}}
			c.run(in)
			require.Subset(t, in.decided, c.paths)
		})
	}
}

// The two previews for web-6 on prod, for which web-7 and patient-8 wait.
func afterCleanStop() outcome {
	return outcome{leasesEnd: {"web-6"}, jobsStart: {"web-7"}, jobsWait: {"patient-8"}}
}

func afterUncleanStop() outcome {
	return outcome{leasesEnd: {"web-6"}, scopesBlocked: {prod}, jobsParked: {"web-7", "patient-8"}}
}

// releaseWeb6 compares one of the two previews of a force release.
func (c *scene) releaseWeb6(which int, want outcome) {
	audit := c.mustRun("audit", prod)
	form := c.v.open("/force-release?s=" + prod)
	require.Equal(c.t, audit, c.mustRun("audit", prod), "a preview stores nothing")
	require.Len(c.t, previewsOf(form), 2, form.Text())
	c.requireOutcome(previewsOf(form)[which], want, func() { c.submitUntilAccepted(form, "End web-6", "reason", "hangs", "holder", "web-6") })
}

// longGraceSession gives a command enough time to exit, also on a busy machine.
func longGraceSession() cluster.Session {
	session := steadySession()
	session.UncertainAfter, session.KillGrace = 30*time.Second, 16*time.Second
	return session
}

func releaseJobThatExits(c *scene) {
	c.start(cluster.Serving{})
	c.startJobs(c.startNode("node-b", "", longGraceSession()), prod, "web-6", "web-7", "patient-8")
	c.releaseWeb6(1, afterUncleanStop())
	code, log := c.jobs["web-6"].wait()
	require.Equal(c.t, 115, code)
	require.Contains(c.t, log, "TERM to the command")
}

func releaseJobThatHasSentNothing(c *scene) {
	exectest.NeedNamespaces(c.t)
	c.start(cluster.Serving{})
	node := c.startNode("node-b", "", longGraceSession())
	c.jobs["web-6"] = c.startJob(node, "run:web-6", prod, "--confine")
	c.startJobs(node, prod, "web-7", "patient-8")
	c.releaseWeb6(0, afterCleanStop())
}

func releaseJobThatIsKilled(c *scene) {
	node := c.start(cluster.Serving{})
	c.startJobThatIgnoresTERM(node, "run:web-6", prod)
	c.startJobs(node, prod, "web-7", "patient-8")
	c.releaseWeb6(1, afterUncleanStop())

	c.v.waitForText("/", "closed because a command was killed")
	for _, path := range []string{"/", "/blocked", scopePage(prod), "/open-unchecked?s=" + prod} {
		text := c.v.open(path).Text()
		require.Regexp(c.t, `The command sh of run web-6 was killed at \d\d:\d\d UTC, after`, text, path)
		require.NotRegexp(c.t, `(?i)\bsent at|has no response|outcome of sh`, text, path)
	}
	require.Contains(c.t, c.v.open("/calls").Text(), "No unknown outcome")
	form := c.v.open(scopePage(prod))
	c.requireOutcome(onlyPreview(c.t, form), outcome{scopesReopened: {prod}, jobsStart: {"patient-8"}}, func() {
		c.submitUntilAccepted(form, "Reopen prod", "seen", "the old version runs")
	})
}

func releaseDuringCall(c *scene) {
	node := c.start(cluster.Serving{})
	c.sendHangingWrite(c.acquireScopes(node, "run:web-6", prod), "/plans/web")
	c.waitForOutput("started", "evidence", prod)
	c.startJobs(node, prod, "web-7", "patient-8")
	form := c.v.waitForText("/force-release?s="+prod, "End web-6, block prod")
	c.requireOutcome(onlyPreview(c.t, form), afterUncleanStop(), func() { c.submitUntilAccepted(form, "End web-6", "reason", "hangs", "holder", "web-6") })

	form = c.v.open("/open-unchecked?s=" + prod)
	c.requireOutcome(onlyPreview(c.t, form), outcome{scopesReopened: {prod}, jobsStart: {"patient-8"}}, func() {
		c.submitUntilAccepted(form, "without a check", "reason", "no access", "accept", "on", "name", "prod")
	})
}

func releaseOnDeadNode(c *scene) {
	node := c.start(cluster.Serving{})
	dying := c.startNode("node-b", "", shortSession())
	c.acquireScopes(dying, "run:web-6", prod)
	c.startJobs(node, prod, "web-7", "patient-8")
	form := c.v.open("/force-release?s=" + prod)
	c.requireOutcome(previewsOf(form)[1], afterUncleanStop(), func() {
		require.NoError(c.t, dying.Kill())
		c.submitUntilAccepted(form, "End web-6", "reason", "hangs", "holder", "web-6")
	})
	require.Contains(c.t, c.v.waitForText("/", "closed because").Text(), "run web-6 was running, and its node has not reported what it sent.")
}

// The share is not enough for the first job in the queue, and the second may not pass it.
func releaseShareWithApproval(c *scene) {
	node := c.start(cluster.Serving{Policy: policyOf(map[string]any{"match": pool, "capacity": 3, "on_unclean_end": "free", "force_release_people": 2})})
	c.startJobs(node, pool, "one")
	c.acquireScopes(node, "run:two", pool)
	c.acquireScopes(node, "run:three", pool)
	c.startJob(node, "run:big", pool, "--units", "2")
	c.startJobs(node, pool, "small")
	first := c.signInAs("oncall-1")
	form := first.click(first.open(scopePage(pool)), "force release one")
	require.Contains(c.t, form.Text(), "Nothing else changes until a second operator approves it")
	c.requireOutcome(onlyPreview(c.t, form), outcome{leasesEnd: {"one"}, leasesContinue: {"three", "two"}, jobsWait: {"big", "small"}}, func() {
		first.press(form, "End one", "reason", "hangs", "holder", "one")
		approval := c.v.open(form.URL.RequestURI())
		require.NotContains(c.t, approval.Text(), "Nothing else changes")
		require.Equal(c.t, previewsOf(form), previewsOf(approval))
		c.submitUntilAccepted(approval, "End one", "reason", "agreed", "holder", "one")
	})
}

func reopenAfterNodeDied(c *scene) {
	node := c.start(cluster.Serving{})
	dying, scopes := c.startNode("node-b", "", shortSession()), serviceScopes(3)
	c.acquireScopes(dying, "run:fleet", scopes...)
	require.NoError(c.t, dying.Kill())
	c.v.waitForText("/", "For 3 the holder's node has not reported what it sent.")
	c.startJobs(node, scopes[0], "patient-1", "patient-2")

	form := c.v.open("/blocked")
	_, fields, err := form.Form("Reopen the ticked")
	require.NoError(c.t, err)
	require.Empty(c.t, fields["scope"], "nothing is ticked")
	form = c.v.press(form, "Preview", "scope", regexp.MustCompile(`\d+ `+scopes[0]).FindString(form.HTML))
	c.requireOutcome(onlyPreview(c.t, form), outcome{scopesReopened: scopes[:1], jobsStart: {"patient-1"}, jobsWait: {"patient-2"}}, func() {
		c.submitUntilAccepted(form, "Reopen the ticked", "seen", "the old version runs")
	})
}

func freezeAndLift(c *scene) {
	node := c.start(cluster.Serving{})
	c.startJobs(node, prod, "web-6", "web-7", "patient-8")
	form := c.v.press(c.v.open("/freeze"), "Preview", "on", "acme/environment:*", "until", "2h", "reason", "sale")
	c.requireOutcome(onlyPreview(c.t, form), outcome{jobsParked: {"web-7", "patient-8"}}, func() {
		c.submitUntilAccepted(form, "Freeze 1")
		require.Error(c.t, c.JobCommand(node, "run", "--scope", prod, "--", "true").Run()) // it has the queue served
	})

	c.jobs["web-6"].stop()
	c.waitForOutput("Nobody holds it", "explain", prod)
	form = c.v.click(c.v.waitForText("/reservations", "sale"), "Lift")
	c.requireOutcome(onlyPreview(c.t, form), outcome{jobsStart: {"patient-8"}}, func() { c.submitUntilAccepted(form, "Lift the freeze", "reason", "over") })
}

func reserveAndCancel(c *scene) {
	node := c.start(cluster.Serving{})
	fields := []string{"on", pool, "for", "2h", "reason", "release 42"}
	form := c.v.press(c.v.open("/reserve"), "Preview", fields...)
	require.Contains(c.t, form.Text(), "The reservation would be accepted.")
	require.NotContains(c.t, c.mustRun("reservations"), pool, "a preview stores nothing")
	c.submitUntilAccepted(form, "Reserve it")

	form = c.v.press(c.v.open("/reserve"), "Preview", fields...)
	why := regexp.MustCompile(`This would be rejected\. (.{30})`).FindStringSubmatch(form.Text())
	require.NotNil(c.t, why, form.Text())
	rejected := c.v.press(form, "Reserve it")
	require.Equal(c.t, http.StatusConflict, rejected.Status)
	require.Contains(c.t, rejected.Text(), "Nothing was changed. "+why[1])

	c.startJobs(node, pool, "web-7")
	form = c.v.click(c.v.open("/reservations"), "Cancel")
	c.requireOutcome(onlyPreview(c.t, form), outcome{jobsStart: {"web-7"}}, func() { c.submitUntilAccepted(form, "Cancel the reservation", "reason", "postponed") })

	c.mustRun("drain", drained, "--cause", "other", "--note", "no cable")
	c.startJobs(node, drained, "patient-8")
	form = c.v.click(c.v.waitForText("/reservations", "no cable"), "Lift")
	c.requireOutcome(onlyPreview(c.t, form), outcome{jobsStart: {"patient-8"}}, func() { c.submitUntilAccepted(form, "Lift the drain", "reason", "new cable") })
}

func drainDevice(c *scene) {
	const board = "acme/device:board-9"
	node := c.start(cluster.Serving{})
	c.startJobs(node, board, "web-6", "web-7", "patient-8")
	form := c.v.click(c.v.open(scopePage(board)), "Drain")
	c.requireOutcome(onlyPreview(c.t, form), outcome{leasesContinue: {"web-6"}, jobsParked: {"web-7", "patient-8"}}, func() {
		c.submitUntilAccepted(form, "Drain board-9", "reason", "new cable")
	})
}

// The job passes a set that keeps a free scope, and so starts at once.
func changePriority(c *scene) {
	node := c.start(cluster.Serving{})
	c.startJobs(node, prod, "web-6")
	c.startJob(node, "run:set", billing, "--scope", prod)
	c.startJobs(node, billing, "web-7", "hotfix")
	id := c.v.waitForText("/find?q=hotfix", "hotfix waits").URL.Query().Get("id")
	form := c.v.press(c.v.open("/priority?id="+id), "Preview", "priority", "30", "reason", "urgent")
	c.requireOutcome(onlyPreview(c.t, form), outcome{jobsStart: {"hotfix"}, jobsWait: {"set", "web-7"}}, func() { c.submitUntilAccepted(form, "Move hotfix") })

	id = c.v.waitForText("/find?q=web-7", "web-7 waits").URL.Query().Get("id")
	form = c.v.press(c.v.open("/priority?id="+id), "Preview", "priority", "20", "reason", "urgent")
	require.Contains(c.t, form.Text(), "web-7 is then 1st in the queue.")
	c.requireOutcome(onlyPreview(c.t, form), outcome{leasesContinue: {"hotfix"}, jobsWait: {"web-7", "set"}}, func() { c.submitUntilAccepted(form, "Move web-7") })
}

func revokeNode(c *scene) {
	node := c.start(cluster.Serving{})
	revoked := c.startNode("node-b", "", shortSession())
	c.startJobs(revoked, prod, "web-6")
	c.startJobs(revoked, sideways, "lint-1")
	c.startJobs(node, prod, "web-7", "patient-8")
	c.startJobs(revoked, prod, "web-9")
	c.startJobs(node, sideways, "lint-2")
	form := c.v.waitForText("/revoke?n=node-b", "2 leases end")
	want := outcome{leasesEnd: {"lint-1", "web-6"}, scopesBlocked: {prod}, jobsStart: {"lint-2"}, jobsParked: {"web-7", "patient-8"}, jobsFail: {"web-9"}}
	c.requireOutcome(onlyPreview(c.t, form), want, func() { c.submitUntilAccepted(form, "Revoke node-b", "reason", "stolen", "name", "node-b") })
}

func resolveKeys(c *scene) {
	node := c.start(cluster.Serving{})
	for choice, label := range map[string]string{"succeeded": "It succeeded", "rerun": "It had no effect", "failed": "It failed"} {
		once := func(script string) (string, error) {
			out, err := c.JobCommand(node, "once", "--operation", "acme/publish", "--subject", "shop", "--key", choice, "--", "sh", "-c", script).Output()
			return string(out), err
		}
		ran := filepath.Join(c.t.TempDir(), "ran")
		script := `[ -e ` + ran + ` ] || { touch ` + ran + `; kill -9 $$; }; echo again`
		_, err := once(script)
		require.Error(c.t, err)
		form := c.v.click(c.v.waitForText("/calls", "and 1 key have"), "Resolve: "+choice)
		c.submitUntilAccepted(form, "Resolve the key", "outcome", choice, "seen", "the registry")

		got := "the stored success"
		if out, err := once(script); out == "again\n" {
			got = "runs again"
		} else if err != nil {
			got = "the stored failure"
		}
		require.Equal(c.t, []string{got}, onlyPreview(c.t, form)[label], choice)
	}
}
