package sidecartest

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/stale"
	"github.com/forgeyard/concurrency/sidecar/internal/environment"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/node/nodetest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// ReplicaAddress is the address that a sidecar shows for the authority in memory. Nothing connects to it.
const ReplicaAddress = "127.0.0.1:8"

// memoryUplink connects one process of the sidecar to an Authority.
//
// The authority in memory has no sites, signing key, inventory or explanations. It is not told of reset hooks
// or stale writes. The suites of e2e test those.
type memoryUplink struct {
	*Authority
	parts      environment.Parts
	ownsScopes func() bool // as in Options
}

func (u *memoryUplink) Run(ctx context.Context) error {
	k := u.parts.Keeper
	u.Link.Run(ctx, k, nodetest.Peer{Node: thisNode, Tenants: tenants, Nudged: k.Nudged, Woken: u.parts.Wake, KeyEnded: u.parts.KeyEnded})
	return nil
}

// Do keeps a session that has waiting requests open, as a stop by a signal does. An idle session is closed.
func (u *memoryUplink) Do(ctx context.Context, cmd node.Command) (lease.Answer, error) {
	if cmd.Close && u.hasWaitingRequests() {
		return lease.Answer{}, keeper.ErrUnreachable
	}
	return u.Authority.Do(ctx, cmd)
}

// Send implements keeper.Link.
func (u *memoryUplink) Send(ctx context.Context, c node.Command, done func(lease.Answer, error)) {
	go func() { done(u.Do(ctx, c)) }()
}

func (u *memoryUplink) hasWaitingRequests() bool {
	var waiters []waitqueue.Waiter
	u.AsOperator(func(o Operator) { waiters = o.ListWaiters() })
	return slices.ContainsFunc(waiters, func(w waitqueue.Waiter) bool { return w.Node == thisNode })
}

func (u *memoryUplink) CheckOwner(ctx context.Context, scopes []string) (owner bool, whyNot string, err error) {
	owner, whyNot, err = u.Link.CheckOwner(ctx, scopes)
	if err == nil && u.ownsScopes != nil {
		owner = u.ownsScopes()
	}
	return owner, whyNot, err
}

func (*memoryUplink) Address() string                  { return ReplicaAddress }
func (*memoryUplink) Tenants() []string                { return tenants }
func (*memoryUplink) IsRevoked() bool                  { return false }
func (*memoryUplink) SetResetHooks([]uplink.ResetHook) {}

func (*memoryUplink) ListDevicePaths(context.Context) (map[string][]string, error) { return nil, nil }

func (*memoryUplink) ReportRejectedWrites(context.Context, []stale.Total) ([]string, error) {
	return nil, nil
}

func (*memoryUplink) SignToken(context.Context, ownership.Term) (string, time.Duration, error) {
	return "", 0, errors.ErrUnsupported
}

// Site is empty.
func (*Link) Site() string { return "" }

// CheckOwner says no, as soon as the node is connected.
func (l *Link) CheckOwner(ctx context.Context, _ []string) (owner bool, whyNot string, err error) {
	return false, "it is not the owner", l.Connected(ctx)
}

// Explain always fails.
func (*Link) Explain(context.Context, string) (*localapi.Explanation, error) {
	return nil, errors.ErrUnsupported
}

// ListDevices always fails.
func (*Link) ListDevices(context.Context, *localapi.DeviceQuery) (*localapi.DeviceList, error) {
	return nil, errors.ErrUnsupported
}
