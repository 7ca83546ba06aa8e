package sidecartest

import (
	"context"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Operator sends the commands of an administrator, and fails the test if one is rejected. The
// caller holds the lock of the replica.
type Operator struct {
	T       T
	Replica *inmemory.Replica
	Name    string
}

// ListLeases returns the leases of a scope that have not ended, newest first.
func (o Operator) ListLeases(s scope.Scope) (leases []lease.Lease) {
	list, err := o.Replica.Operators.Leases(context.Background(), inmemory.Admin(o.Name), inmemory.LeaseQuery{Scope: s.String()})
	require.NoError(o.T, err)
	for _, row := range list.Rows {
		leases = append(leases, row.Lease)
	}
	return leases
}

// ListWaiters returns all waiting requests, as they are stored.
func (o Operator) ListWaiters() (waiters []waitqueue.Waiter) {
	list, err := o.Replica.Operators.Waiters(context.Background(), inmemory.Admin(o.Name), inmemory.WaiterQuery{})
	require.NoError(o.T, err)
	for _, row := range list.Rows {
		waiters = append(waiters, row.Waiter)
	}
	return waiters
}

// ForceRelease revokes every lease of a scope.
func (o Operator) ForceRelease(s scope.Scope, reason string) {
	o.T.Helper()
	leases := o.ListLeases(s)
	require.NotEmpty(o.T, leases, "%s is not held", s)
	for _, l := range leases {
		o.requireAccepted(o.Replica.Operators.ForceRelease(context.Background(), inmemory.Admin(o.Name), inmemory.ForceRelease{
			CommandID: o.Replica.NewID(),
			Scope:     s.String(),
			Epoch:     l.Epoch,
			Reason:    reason,
		}))
	}
}

// Reopen opens a blocked scope. It records outcome for every effect that has none.
func (o Operator) Reopen(s scope.Scope, outcome effect.State) {
	const seen = "checked by the test"
	ctx := context.Background()
	r := o.Replica
	admin := inmemory.Admin(o.Name)
	o.requireAccepted(r.Operators.Reconcile(ctx, admin, inmemory.OperatorClaim{CommandID: r.NewID(), Scope: s.String(), Reason: seen}))
	evidence, err := r.Operators.Evidence(ctx, admin, s.String())
	require.NoError(o.T, err)
	found := inmemory.Finding{Reopen: true, Seen: seen}
	for _, e := range evidence.Effects {
		if e.Unresolved() {
			found.Resolutions = append(found.Resolutions, lease.Resolution{Effect: e.Effect.ID, Outcome: outcome, Seen: seen})
		}
	}
	o.requireAccepted(r.Operators.Resolve(ctx, admin, r.NewID(), s.String(), found))
}

// Reserve requests a reservation from now on. The response may be a rejection.
func (o Operator) Reserve(commandID, on, owner string, d time.Duration) lease.Answer {
	request := inmemory.ReservationRequest{CommandID: commandID, On: on, Owner: owner, For: d, Why: "test"}
	response, _, err := o.Replica.Operators.CreateReservation(context.Background(), inmemory.Admin(o.Name), request)
	require.NoError(o.T, err)
	return response
}

// ReleaseReservation ends a reservation.
func (o Operator) ReleaseReservation(id string) {
	o.requireAccepted(o.Replica.Operators.ReleaseReservation(context.Background(), inmemory.Admin(o.Name), o.Replica.NewID(), id, "test"))
}

// CountReservations counts the reservations, with or without those that have ended.
func (o Operator) CountReservations(withEnded bool) int {
	list, err := o.Replica.Operators.Reservations(context.Background(), inmemory.Admin(o.Name), inmemory.ReservationQuery{Ended: withEnded})
	require.NoError(o.T, err)
	return len(list.Rows)
}

func (o Operator) requireAccepted(a lease.Answer, _ bool, err error) {
	require.NoError(o.T, err)
	require.NotContains(o.T, []lease.Code{lease.Rejected, lease.Busy}, a.Code, "%s: %s", a.Reason, a.Detail)
}
