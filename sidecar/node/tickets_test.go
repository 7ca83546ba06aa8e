package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestTicket_KeepsAHoldOverRestarts(t *testing.T) {
	t.Parallel()
	caller := node.Process{PID: 7, StartTime: 1}
	withTicket := func(r *node.Request) {
		r.Ticket = "one"
		r.Callers = []node.Process{caller}
	}
	type step func(*testBed, ownership.Key)
	returnAs := func(uid uint32) step {
		return func(b *testBed, _ ownership.Key) { _ = b.tryEvent(node.ReturnTicket{UID: uid, Ticket: "one"}) }
	}
	bindTo := func(binding node.Binding) step {
		return func(b *testBed, key ownership.Key) { b.applyEvent(node.Attach{Hold: key, Binding: binding}) }
	}
	for name, c := range map[string]struct {
		then   step
		isKept bool
	}{
		"returned":                 {returnAs(0), false},
		"returned by another user": {returnAs(1), true},
		"the request is repeated":  {func(b *testBed, _ ownership.Key) { b.startWith(withTicket) }, false},
		"work of the caller":       {bindTo(node.Binding{Stream: true, Work: "flash"}), true},
		"a supervisor":             {bindTo(node.Binding{Stream: true, Work: "make", Supervised: true}), false},
	} {
		b := setup(t)
		key, l := b.acquireWith(withTicket)
		b.runConfirmed(5 * time.Second)
		c.then(b, key)
		b.stored.Running = map[node.Binding][]node.Process{{Process: caller}: nil}
		b.restartWith(l)
		b.runConfirmed(30 * time.Second)
		require.Equal(t, c.isKept, b.notices[key].State == ownership.Owned, name)
	}
}
