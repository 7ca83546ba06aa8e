package dashboard_test

import (
	"encoding/json"
	"html"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/web"
)

// outcome is the lines of a preview, or the same for what has happened: names by their label.
type outcome map[string][]string

const (
	leasesEnd      = "Leases that end"
	leasesContinue = "Leases that continue"
	scopesBlocked  = "Scopes blocked"
	scopesReopened = "Scopes reopened"
	jobsStart      = "Jobs that start"
	jobsWait       = "Jobs that keep waiting"
	jobsParked     = "Jobs that fail unless patient"
	jobsFail       = "Jobs that fail"
)

// sorted keeps only the order of the queue.
func (o outcome) sorted() outcome {
	out := maps.Clone(o)
	for label, names := range o {
		if label != jobsWait {
			out[label] = slices.Sorted(slices.Values(names))
		}
	}
	return out
}

// previewsOf reads the previews of a page as a user does.
func previewsOf(p *web.Page) (all []outcome) {
	for _, list := range regexp.MustCompile(`(?s)<dl class="facts forecast">.*?</dl>`).FindAllString(p.HTML, -1) {
		lines := outcome{}
		for _, m := range regexp.MustCompile(`<dt>(.*?)</dt><dd>(.*?)</dd>`).FindAllStringSubmatch(list, -1) {
			for _, name := range regexp.MustCompile(`<b>(.*?)</b>`).FindAllStringSubmatch(m[2], -1) {
				lines[m[1]] = append(lines[m[1]], html.UnescapeString(name[1]))
			}
		}
		all = append(all, lines)
	}
	return all
}

// scene is a stack in which a test compares previews with what happens.
type scene struct {
	*stack
	v       visitor
	jobs    map[string]job
	decided []string // the paths of the forms that were sent
}

func (c *scene) start(serving cluster.Serving) *cluster.Sidecar {
	c.stack = startStack(c.t, serving)
	c.v, c.jobs = c.signInAsAdmin(), map[string]job{}
	return c.startNode("node-a", "", steadySession())
}

// startJobs starts jobs. One whose name begins with "patient" is patient.
func (c *scene) startJobs(on *cluster.Sidecar, scope string, names ...string) {
	for _, name := range names {
		var flags []string
		if strings.HasPrefix(name, "patient") {
			flags = []string{"--patient"}
		}
		c.jobs[name] = c.startJob(on, "run:"+name, scope, flags...)
	}
}

// submitUntilAccepted sends a form until it is accepted: a site that was paused refuses for a moment.
func (c *scene) submitUntilAccepted(form *web.Page, label string, values ...string) {
	c.t.Helper()
	action, _, err := form.Form(label)
	require.NoError(c.t, err)
	path, _, _ := strings.Cut(action, "?")
	c.decided = append(c.decided, path)
	require.EventuallyWithT(c.t, func(t *assert.CollectT) {
		done := c.v.press(form, label, values...)
		assert.Equal(t, http.StatusOK, done.Status, done.Text())
	}, waitTimeout, often)
}

// records is what the commands list.
type records struct {
	Leases  []struct{ Lease ofHolder }
	Waiters []ofHolder
	Scopes  []struct{ Scope string }
}

type ofHolder struct {
	ID     string
	Holder struct{ ID string }
}

func (c *scene) readRecords(t require.TestingT) (r records) {
	for _, list := range []string{"leases", "waiters", "blocked"} {
		out, err := c.OperatorCommand("concurrency", list, "-o", "json").Output()
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(out, &r))
	}
	return r
}

// changesUntil returns what has happened between two readings.
func (r records) changesUntil(after records) outcome {
	got := outcome{}
	holders := map[string]bool{}
	waiting := map[string]bool{}
	add := func(label, name string, applies bool) {
		if applies && !slices.Contains(got[label], name) {
			got[label] = append(got[label], name)
		}
	}
	for _, l := range after.Leases {
		holders[l.Lease.Holder.ID] = true
	}
	for _, w := range after.Waiters {
		waiting[w.Holder.ID] = true
		add(jobsWait, w.Holder.ID, true)
	}
	for _, l := range r.Leases {
		add(leasesEnd, l.Lease.Holder.ID, !slices.Contains(after.Leases, l))
	}
	for _, w := range r.Waiters {
		add(jobsStart, w.Holder.ID, holders[w.Holder.ID])
		add(jobsFail, w.Holder.ID, !holders[w.Holder.ID] && !waiting[w.Holder.ID])
	}
	for _, s := range slices.Concat(r.Scopes, after.Scopes) {
		add(scopesBlocked, s.Scope, !slices.Contains(r.Scopes, s))
		add(scopesReopened, s.Scope, !slices.Contains(after.Scopes, s))
	}
	return got
}

// requireOutcome requires that a preview is want, and that the same happens after the decision.
func (c *scene) requireOutcome(preview, want outcome, decide func()) {
	c.t.Helper()
	require.Equal(c.t, want, preview)
	expected := maps.Clone(preview)
	delete(expected, leasesContinue) // it would be among those that end
	delete(expected, jobsParked)
	for _, name := range preview[jobsParked] {
		label := jobsFail
		if strings.HasPrefix(name, "patient") {
			label = jobsWait
		}
		expected[label] = append(slices.Clip(expected[label]), name)
	}
	before := c.readRecords(c.t)
	decide()
	require.EventuallyWithT(c.t, func(t *assert.CollectT) {
		assert.Equal(t, expected.sorted(), before.changesUntil(c.readRecords(t)).sorted())
	}, waitTimeout, often)
	for _, name := range preview[jobsParked] {
		if slices.Contains(expected[jobsFail], name) {
			code, log := c.jobs[name].wait()
			require.Contains(c.t, []int{117, 118}, code, log) // frozen, blocked
		}
	}
}

// onlyPreview returns the preview of a page that must have exactly one.
func onlyPreview(t testing.TB, p *web.Page) outcome {
	t.Helper()
	all := previewsOf(p)
	require.Len(t, all, 1, p.Text())
	return all[0]
}
