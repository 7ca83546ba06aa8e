package refusal_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/refusal"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// world is a view in which each job is an operation of its own.
type world struct {
	held    []lease.Lease
	waiting []waitqueue.Waiter
}

func custom(name string) scope.Scope {
	s, err := scope.New("acme", scope.Custom, name)
	if err != nil {
		panic(err)
	}
	return s
}

func (v *world) holds(job, name string) {
	v.held = append(v.held, lease.Lease{Scope: custom(name), Slots: []int{0}, Holder: lease.Holder{ID: job}, Lineage: job})
}

func (v *world) waits(job string, names ...string) waitqueue.Waiter {
	w := waitqueue.Waiter{ID: job, Holder: lease.Holder{ID: job}, Lineage: job, Purpose: lease.Work}
	for _, name := range names {
		w.ScopeRequests = append(w.ScopeRequests, waitqueue.ScopeRequest{Scope: custom(name), Units: 1})
	}
	w = w.Enqueue(time.Unix(int64(len(v.waiting)), 0).UTC(), time.Minute)
	v.waiting = append(v.waiting, w)
	return w
}

func (v *world) Held(s scope.Scope) []lease.Lease {
	return slices.DeleteFunc(slices.Clone(v.held), func(l lease.Lease) bool { return l.Scope != s })
}

func (v *world) Before(s scope.Scope, w waitqueue.Waiter) ([]waitqueue.Waiter, int) {
	return refusal.Before(v.waiting, s, w), 0
}

func (v *world) Waiting(lineage string) []waitqueue.Waiter {
	return slices.DeleteFunc(slices.Clone(v.waiting), func(w waitqueue.Waiter) bool { return !lease.PartOf(w.Lineage, lineage) })
}

func text(p refusal.Picture) string {
	var parts []string
	for _, b := range p.Blockers {
		part := strings.TrimSpace(fmt.Sprintf("%s %s %s", b.Job.Holder, b.Relation, b.Scope.Name()))
		if b.Cycle {
			part += " cycle"
		}
		if inner := text(b.WaitsFor); inner != "" {
			part += " (" + inner + ")"
		}
		parts = append(parts, part)
	}
	if p.More > 0 {
		parts = append(parts, fmt.Sprintf("%d more", p.More))
	}
	return strings.Join(parts, ", ")
}

func TestAPictureFollowsTheWaitsAndMarksACycle(t *testing.T) {
	t.Parallel()
	v := &world{}
	v.holds("a", "prod")
	v.holds("me", "db")
	v.holds("c", "dns")
	v.waits("a", "db")
	v.waits("set", "prod", "dns")
	v.waits("parked", "prod")
	v.waiting[2].Parked = "frozen"
	me := v.waits("me", "prod")
	v.waits("later", "prod")

	p := refusal.Draw(me, v)
	require.Equal(t, "a holds prod (me holds db cycle), set ahead prod (c holds dns)", text(p))
	require.Equal(t, "a holds prod (hidden), set ahead prod (c holds dns)", text(p.Only(func(s scope.Scope) bool { return s != custom("db") })))
	require.Equal(t, refusal.Picture{Blockers: []refusal.Blocker{{Relation: refusal.Hidden}}}, p.Only(func(scope.Scope) bool { return false }))
}

func TestAnHeirIsInNoCycle(t *testing.T) {
	t.Parallel()
	v := &world{}
	v.holds("me", "prod")
	heir := v.waits("me", "prod")
	heir.Heir = true
	require.Equal(t, "me holds prod", text(refusal.Draw(heir, v)))
}

func TestALongQueueIsCounted(t *testing.T) {
	t.Parallel()
	v := &world{}
	for i := range 100 {
		v.waits(fmt.Sprint("w", i), "prod")
	}
	require.Equal(t, "w0 ahead prod, w1 ahead prod, w2 ahead prod, w3 ahead prod, 96 more", text(refusal.Draw(v.waits("me", "prod"), v)))
}

func TestARecordIsBounded(t *testing.T) {
	t.Parallel()
	v := &world{}
	var names []string
	for i := range lease.MaxScopes {
		names = append(names, fmt.Sprintf("%0*d", scope.MaxName, i))
		v.holds(strings.Repeat("<", lease.MaxName), names[i])
		v.held[i].Origin = lease.Origin{Link: strings.Repeat("&", lease.MaxLink), By: strings.Repeat("<", lease.MaxName)}
	}
	w := v.waits("me", names...)
	r := refusal.Record{Job: refusal.Requester(w), Scopes: w.Scopes(), Scope: w.Scopes()[0], Detail: strings.Repeat("ä<", 9000), Picture: refusal.Draw(w, v)}
	require.Len(t, r.Picture.Blockers, refusal.MaxBlockers)

	encoded := r.Encode()
	require.LessOrEqual(t, len(encoded), refusal.MaxBytes)
	back, err := refusal.Decode(encoded)
	require.NoError(t, err)
	require.NotEmpty(t, back.Picture.Blockers)
	require.Equal(t, refusal.MaxBlockers, len(back.Picture.Blockers)+back.Picture.More)
}

func TestDraw_SharedRequestWaitsOnlyForOrdinaryJobsAndWhatTheyWaitFor(t *testing.T) {
	t.Parallel()
	const sharedSlot = 1 << 20
	for _, c := range []struct {
		name   string
		holder string
		queue  []string // the last one is drawn
		want   string
	}{
		{"beside shared jobs", "test-1", []string{"test-2", "test-3"}, ""},
		{"behind a holder", "deploy", []string{"test-1", "test-2"}, "deploy holds prod"},
		{"behind a request", "test-1", []string{"deploy", "test-2", "test-3"}, "test-1 holds prod, deploy ahead prod"},
		{"an ordinary request", "test-1", []string{"test-2", "deploy"}, "test-1 holds prod, test-2 ahead prod"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			v := &world{}
			v.holds(c.holder, "prod")
			if c.holder != "deploy" {
				v.held[0].Slots = []int{sharedSlot}
			}
			for i, job := range c.queue {
				v.waits(job, "prod")
				v.waiting[i].Options.Shared = job != "deploy"
			}
			p := refusal.Draw(v.waiting[len(c.queue)-1], v)
			require.Equal(t, c.want, text(p))
			for _, b := range p.Blockers {
				require.Equal(t, b.Job.Holder.ID != "deploy", b.Job.Shared)
			}
		})
	}
}
