package sidecartest

import (
	"context"
	"crypto/rand"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/node/nodetest"
)

const thisNode, otherNode = "node-a", "node-b"

var tenants = []string{"acme"}

// Authority is an authority in memory, and the link of the node under test to it.
type Authority struct {
	*Link
	t        T
	cfg      inmemory.Config
	ttl      time.Duration
	time     *clocktest.Manual
	releases chan node.ReleaseCommand
	resets   chan node.CleanedCommand

	// Guarded by the lock of the replica.
	nonce            string // of bareNode
	heartbeats       int
	rejections       map[scope.Scope]lease.Answer
	keyRejection     *idempotency.Answer
	dropKeyResponses bool
}

// replicaClock has the wall clock of the node, because the replica compares it with the age of command ids.
type replicaClock struct {
	*clocktest.Manual
	node clock.Clock
}

func (c replicaClock) Now() time.Time { return c.node.Now() }

// newAuthority returns an authority whose clock shows now, and whose expiry pause has passed.
func newAuthority(t T, opts Options, nodeClock clock.Clock, now time.Time) *Authority {
	timing := inmemory.DefaultTiming()
	timing.MaxTTL = opts.Budget.TTL
	timing.LockDelay = opts.Budget.LockDelay
	timing.SweepGrace = 0
	timing.Interval = 24 * time.Hour // a step of the clock must not look like a stalled replica
	startPause := timing.MaxTTL + timing.LockDelay
	manual := clocktest.New(now.Add(-startPause))
	a := &Authority{
		Link:       NewLink(&Replica{}, nodeClock, func() {}),
		t:          t,
		ttl:        opts.Budget.TTL,
		time:       manual,
		releases:   make(chan node.ReleaseCommand, 64),
		resets:     make(chan node.CleanedCommand, 64),
		rejections: map[scope.Scope]lease.Answer{},
		cfg: inmemory.Config{
			Database: inmemory.NewDatabase(inmemory.DatabaseConfig{Now: manual.Now}),
			Clock:    replicaClock{manual, nodeClock},
			Timing:   timing,
			Policy: policy.Config{Rules: append([]policy.Rule{
				{Match: "*", MaxTTL: timing.MaxTTL, WaitTimeout: 24 * time.Hour, Supersedable: new(true)},
				{Match: "*", OnUncleanEnd: opts.OnUncleanEnd, PassFor: &opts.PassFor, MaxHold: opts.PassFor, Confine: opts.Confine, SupersedeCleanup: &opts.SupersedeCleanup},
				{Match: "*/runner-fleet:*", Capacity: 8},
			}, opts.Rules...)},
		},
	}
	a.startReplica()
	manual.Advance(startPause)
	return a
}

func (a *Authority) startReplica() {
	var err error
	a.replica.Replica, err = inmemory.New(a.cfg)
	require.NoError(a.t, err)
	require.NoError(a.t, a.replica.Start(context.Background()))
}

// StartAuthority starts an authority for a test without a keeper. The node is registered, and
// stays so until the test ends.
func StartAuthority(t T) *Authority {
	a := newAuthority(t, Options{Budget: lease.DefaultBudget()}, clock.System(), clock.System().Now())
	ctx, cancel := context.WithCancel(context.Background())
	peer := nodetest.Peer{Node: thisNode, Tenants: tenants, Nudged: func(lease.SetVersion) {}}
	a.ChangeNonce()
	var running sync.WaitGroup
	running.Go(func() { a.Run(ctx, bareNode{a}, peer) })
	t.Cleanup(running.Wait)
	t.Cleanup(cancel)
	a.awaitRegistration()
	return a
}

// ChangeNonce makes the next registration of the node of StartAuthority that of a new process.
func (a *Authority) ChangeNonce() { a.update(func() { a.nonce = rand.Text() }) }

// bareNode is the Registrar of a node without a keeper.
type bareNode struct{ a *Authority }

func (n bareNode) Registration() (r node.Registration, _ error) {
	n.a.update(func() { r = node.Registration{Nonce: n.a.nonce, BootID: "boot", TTL: n.a.ttl} })
	return r, nil
}
func (bareNode) Registered(context.Context, node.Registered) error { return nil }
func (bareNode) Waiting(lease.Answer)                              {}
func (bareNode) ConnectFailed(string)                              {}
func (bareNode) Disconnected()                                     {}

// awaitRegistration returns at once while the authority is silent.
func (a *Authority) awaitRegistration() {
	var silent bool
	a.update(func() { silent = a.silent })
	if silent {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	require.NoError(a.t, a.Connected(ctx), "the node has not registered")
}

// Releases returns the releases that the authority has accepted from the node, in order.
func (a *Authority) Releases() <-chan node.ReleaseCommand { return a.releases }

// Resets is Releases for those that follow a reset hook.
func (a *Authority) Resets() <-chan node.CleanedCommand { return a.resets }

// Heartbeats returns how many heartbeats have renewed the session of the node.
func (a *Authority) Heartbeats() (n int) {
	a.update(func() { n = a.heartbeats })
	return n
}

// Reject makes response the response to every acquire of a scope.
func (a *Authority) Reject(s scope.Scope, response lease.Answer) {
	a.update(func() { a.rejections[s] = response })
}

// Heartbeat implements keeper.Link. Each one also runs the sweeper, which has no timer here.
func (a *Authority) Heartbeat(ctx context.Context, b node.Beat) (node.BeatAnswer, error) {
	return sendOnce(ctx, a.Link, func(c *nodetest.Conn, ctx context.Context, b node.Beat) (node.BeatAnswer, error) {
		response, err := c.Heartbeat(ctx, b)
		if response.Code == lease.Renewed {
			a.heartbeats++
			a.changed.Broadcast()
		}
		a.replica.Sweep(ctx)
		return response, err
	}, b)
}

// Do implements keeper.Link.
func (a *Authority) Do(ctx context.Context, cmd node.Command) (lease.Answer, error) {
	return retry(ctx, a.Link, a.runCommand, cmd)
}

// Send implements keeper.Link.
func (a *Authority) Send(ctx context.Context, c node.Command, done func(lease.Answer, error)) {
	go func() { done(a.Do(ctx, c)) }()
}

func (a *Authority) runCommand(c *nodetest.Conn, ctx context.Context, cmd node.Command) (lease.Answer, error) {
	if cmd.Acquire != nil {
		for _, wanted := range cmd.Acquire.LeaseRequests {
			if response, ok := a.rejections[wanted.Scope]; ok {
				return response, nil
			}
		}
		// This clock nearly stands. With a credit for real time, a slow disk would put a later request first.
		acquire := *cmd.Acquire
		acquire.Waited = 0
		cmd.Acquire = &acquire
	}
	a.time.Advance(time.Millisecond) // queues are ordered by the time of arrival
	response, err := c.Do(ctx, cmd)
	switch {
	case err != nil || response.Code == lease.Rejected:
	case cmd.Release != nil:
		a.releases <- *cmd.Release
	case cmd.Cleaned != nil:
		a.resets <- *cmd.Cleaned
	}
	return response, err
}
