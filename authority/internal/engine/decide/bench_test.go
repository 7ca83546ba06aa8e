package decide_test

import (
	"fmt"
	"testing"

	"github.com/oklog/ulid/v2"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// BenchmarkRun decides 64 commands over scopes for which nobody waits, without a
// store: ns/op is for all of them.
func BenchmarkRun(b *testing.B) {
	const callers = 64
	w := newWorld()
	w.openSessions("a")
	acquires, releases := make([]decide.Command, callers), make([]decide.Command, callers)
	for i := range callers {
		sc := w.addScope(fmt.Sprintf("s%d", i), 1)
		w.records[sc.ID()] = lease.Record{Scope: sc, State: lease.Open}
		acquires[i].Command = store.Command{ID: ulid.Make().String()}
		acquires[i].Action = decide.Submit(decide.Submission{
			Nonce: "nonce-a",
			Waiter: waitqueue.Waiter{
				ID:            ulid.Make().String(),
				Session:       "a",
				Node:          "a",
				Holder:        lease.Holder{Kind: lease.HolderController, ID: "a"},
				Purpose:       lease.Work,
				ScopeRequests: []waitqueue.ScopeRequest{{Scope: sc, Units: 1, Lease: ulid.Make().String()}},
			},
		})
		releases[i].Command = store.Command{ID: ulid.Make().String()}
	}
	run := func(name string, cmds []decide.Command, want lease.Code) {
		loaded := w.loadBatch(decide.Needs(cmds))
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				_, out, err := w.decider.Run(w.buildFacts(), cmds, loaded)
				if err != nil || out.Results[callers-1].Answer.Code != want {
					b.Fatal(out.Results[callers-1].Answer, err)
				}
			}
		})
	}
	run("acquire", acquires, lease.Acquired)
	for i, c := range acquires {
		w.runActions(c.Action)
		l := w.leasesOf(c.Action.Scope)[0]
		releases[i].Action = decide.Release(l.Scope, lease.ReleaseRequest{Ref: refOf(l), Why: lease.Released})
	}
	run("release", releases, lease.Done)
}
