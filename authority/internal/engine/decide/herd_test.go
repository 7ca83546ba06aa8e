package decide_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

func BenchmarkHerd(b *testing.B) {
	for _, size := range []int{64, 512} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			for range b.N {
				b.StopTimer()
				w := newWorld()
				prod := w.addScope("prod", 1)
				w.openSessions("a")
				w.submitWaiting("a", nil, prod)
				actions := make([]decide.Action, size)
				for i := range actions {
					id := fmt.Sprintf("R%06d", i)
					actions[i] = decide.Submit(decide.Submission{
						Nonce: "nonce-a",
						Wait:  time.Hour,
						Waiter: waitqueue.Waiter{
							ID:            id,
							Session:       "a",
							Node:          "node-a",
							Purpose:       lease.Work,
							Mode:          lease.ModeQueue,
							Holder:        lease.Holder{Kind: lease.HolderRun, ID: id},
							ScopeRequests: []waitqueue.ScopeRequest{{Scope: prod, Units: 1, Lease: "L" + id}},
						},
					})
				}
				b.StartTimer()
				w.runActions(actions...)
			}
		})
	}
}
