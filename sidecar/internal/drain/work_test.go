package drain_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// quietConnection has carried no data since it was opened.
type quietConnection struct {
	state egress.ConnectionState
	age   func() time.Duration
}

func (c *quietConnection) ReadState() egress.ConnectionState {
	state := c.state
	state.QuietFor = c.age()
	return state
}

// openConnection publishes the holds, and opens a connection under them. It returns the key of the first one, which
// is that of the caller.
func (f *fixture) openConnection(isFenced bool, holds ...node.Held) ownership.Key {
	openedAt := f.Clock.Boot()
	c := &quietConnection{age: func() time.Duration { return f.Clock.Boot().Sub(openedAt) }}
	byKey := map[ownership.Key]node.Held{}
	for _, h := range holds {
		h.Term.Key = ownership.NewKey()
		h.Term.State = ownership.Owned
		h.Term.UncertainAt = openedAt.Add(time.Hour)
		h.Term.Deadline = openedAt.Add(time.Hour)
		f.Gate.Publish(node.Entry{Term: h.Term})
		byKey[h.Term.Key] = h
		c.state.Holds = append(c.state.Holds, h.Term.Key)
		if isFenced {
			_, refused := f.Gate.Admit(h.Term.Key)
			require.Nil(f.t, refused)
		}
	}
	c.state.Caller = c.state.Holds[0]
	c.state.IsFenced = isFenced
	f.FindHold = func(_ context.Context, key ownership.Key) (node.Held, error) { return byKey[key], nil }
	f.Pending.Begin()
	f.Pending.AddConnection(c)
	return c.state.Caller
}

// newController returns a hold that was granted under free, and has this policy now.
func newController(policy lease.OnUncleanEnd) node.Held {
	return node.Held{Term: ownership.Term{OnUncleanEnd: lease.FreeAfter}, FreshPolicy: policy, IsController: true}
}

func TestAwait_SkipsOnlyEndlessConnections(t *testing.T) {
	t.Parallel()
	device, err := scope.Parse("acme/device:pixel-7")
	require.NoError(t, err)
	board := ownership.Term{Scope: device}
	detached := node.Binding{Detach: time.Hour}
	borrower := ownership.Job("session-7" + ownership.NewLoanSuffix("kim"))
	loan := node.Held{Term: board, Binding: detached, Job: borrower}
	controller := newController(lease.FreeAfter)
	unnamed := node.Held{FreshPolicy: lease.FreeAfter, Term: ownership.Term{Holder: lease.Holder{Kind: lease.HolderController}}}
	for name, c := range map[string]struct {
		holds []node.Held
		takes time.Duration
	}{
		"a controller":                     {[]node.Held{controller}, 0},
		"with a further free lease":        {[]node.Held{controller, unnamed}, 0},
		"with a further lease that blocks": {[]node.Held{controller, newController(lease.ReconcileAfter)}, timeout},
		"under clean":                      {[]node.Held{newController(lease.CleanAfter)}, timeout},
		"under an unknown policy":          {[]node.Held{newController("")}, timeout},
		"the default holder":               {[]node.Held{unnamed}, timeout},
		"a job inside a controller":        {[]node.Held{unnamed, controller}, timeout},
		"a loan":                           {[]node.Held{loan}, 10 * time.Second},
		"a loan and another scope":         {[]node.Held{loan, {Binding: detached, Job: borrower}}, timeout},
		"a run of the borrower":            {[]node.Held{{Term: board, Job: borrower}}, timeout},
		"the device of a CI job":           {[]node.Held{{Term: board, Binding: detached, Job: "ci/loan-service"}}, timeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := setup(t)
			f.openConnection(true, c.holds...)
			began := f.Clock.Boot()
			f.beginStop()
			for !f.hasStopped() {
				f.advance(time.Second)
			}
			require.Equal(t, c.takes, f.Clock.Boot().Sub(began), name)
		})
	}
}

func TestAwait_WaitsForAWriteBesideAnEndlessConnection(t *testing.T) {
	t.Parallel()
	for _, isFenced := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := setup(t)
			write, refused := f.Gate.Admit(f.openConnection(isFenced, newController(lease.FreeAfter)))
			require.Nil(t, refused)
			f.beginStop()
			f.advance(time.Second)
			require.False(t, f.hasStopped())

			write.Done()
			f.advance(time.Second)
			require.True(t, f.hasStopped())
		})
	}
}
