package gate_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// outage is a gate with one suspended hold, whose grace lasts for another minute.
type outage struct {
	*gate.Gate
	clock *clocktest.Manual
	hold  node.Entry
}

func newOutage(t *testing.T) *outage {
	c := clocktest.New(start)
	o := &outage{Gate: gate.New(c), clock: c, hold: owned(t, c)}
	o.hold.Renewed, o.hold.Pausable = true, true
	o.confirm()
	o.Publish(o.hold)
	c.Advance(14 * time.Second)
	_, refused := o.Admit(o.hold.Term.Key)
	require.True(t, refused.MayWait(), "otherwise await would wait for ever")
	return o
}

func (o *outage) confirm() {
	now := o.clock.Boot()
	o.Trust(node.Trust{UncertainAt: now.Add(9 * time.Second), Deadline: now.Add(14 * time.Second), Grace: time.Minute})
}

// await returns when n requests wait.
func (o *outage) await(ctx context.Context, n int) <-chan *gate.Refusal {
	verdicts := make(chan *gate.Refusal, n)
	for range n {
		go func() { verdicts <- o.AwaitVerdict(ctx, o.hold.Term.Key) }()
	}
	o.clock.WaitForTimers(n)
	return verdicts
}

func (o *outage) change(change func(*ownership.Term)) {
	change(&o.hold.Term)
	o.Publish(o.hold)
}

func TestAwaitVerdict_EndsWithTheVerdict(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		verdict func(*outage)
		want    gate.Code
	}{
		"confirmed":  {(*outage).confirm, ""},
		"lost":       {func(o *outage) { o.change(func(x *ownership.Term) { x.State = ownership.Lost }) }, gate.CodeLost},
		"released":   {func(o *outage) { o.change(func(x *ownership.Term) { x.State = ownership.Releasing }) }, gate.CodeNoHold},
		"superseded": {func(o *outage) { o.change(func(x *ownership.Term) { x.SupersededBy = "run 2" }) }, gate.CodeSuperseded},
		"settling":   {func(o *outage) { o.change(func(x *ownership.Term) { x.Settling = true }) }, gate.CodeUncertain},
		"forgotten":  {func(o *outage) { o.Forget(o.hold.Term.Key) }, gate.CodeNoHold},
		"no keeper":  {func(o *outage) { o.clock.Advance(time.Minute) }, gate.CodeLost},
	} {
		o := newOutage(t)
		verdicts := o.await(t.Context(), 1)
		c.verdict(o)
		refused := <-verdicts
		if c.want == "" {
			require.Nil(t, refused, name)
			continue
		}
		require.Equal(t, c.want, refused.Code, name)
		require.False(t, refused.MayWait(), name)
	}
}

func TestAwaitVerdict_RefusesACallerThatHasLeft(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	ctx, leave := context.WithCancel(t.Context())
	verdicts := o.await(ctx, 100)
	leave()
	o.confirm()
	for range 100 {
		require.Equal(t, gate.CodeUncertain, (<-verdicts).Code)
	}
}

func TestAwaitVerdict_LetsOnly1024Wait(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	verdicts := o.await(t.Context(), 1024)
	refused := o.AwaitVerdict(t.Context(), o.hold.Term.Key)
	require.Equal(t, gate.CodeUncertain, refused.Code)
	require.Contains(t, refused.Detail, "1024 requests wait")
	require.False(t, refused.MayWait())
	o.confirm()
	for range 1024 {
		require.Nil(t, <-verdicts)
	}
	o.clock.Advance(10 * time.Second)
	verdicts = o.await(t.Context(), 1)
	o.confirm()
	require.Nil(t, <-verdicts, "their places are free again")
}

func TestAdmitOrDefer_LetsNothingPassWhileSuspended(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	permit, refused := o.AdmitOrDefer(o.hold.Term.Key)
	require.Nil(t, refused)
	require.True(t, permit.Check().MayWait())
	require.NotNil(t, permit.CheckRunning())

	o.hold.Pausable = false
	o.Publish(o.hold)
	o.confirm()
	o.clock.Advance(9 * time.Second)
	_, refused = o.AdmitOrDefer(o.hold.Term.Key)
	require.NotNil(t, refused, "without a grace nothing waits")
	require.Equal(t, gate.CodeUncertain, refused.Code)
}
