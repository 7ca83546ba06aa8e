package people

import (
	"context"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/reservation"
)

// PromiseQuery selects promises. Zero fields select everything.
type PromiseQuery struct {
	Scope string // with the freezes that cover it
	Kind  reservation.Kind
	Ended bool
	Limit int // 0: 1000; at most 10000
}

// Reservations lists what is promised, as time has made it.
func (c *Coordinator) Reservations(ctx context.Context, p access.Person, q PromiseQuery) ([]reservation.Reservation, error) {
	s, err := listed(p, q.Scope, "")
	if err != nil {
		return nil, err
	}
	if err := input.Filter("kind", q.Kind, reservation.Kinds()); err != nil {
		return nil, err
	}
	var out []reservation.Reservation
	for _, tenant := range tenantsOf(p, s) {
		found, err := c.cfg.Store.Promises(ctx, store.PromiseFilter{Tenant: tenant, Kind: q.Kind, Ended: q.Ended, Limit: coordinator.MaxRows})
		if err != nil {
			return nil, err
		}
		out = append(out, found...)
	}
	now := c.cfg.Engine.StoreNow()
	for i := range out {
		out[i] = out[i].At(now)
	}
	out = slices.DeleteFunc(out, func(r reservation.Reservation) bool {
		return !s.IsZero() && !r.Covers(s) || !q.Ended && !r.State.Alive()
	})
	return out[:min(len(out), atMost(q.Limit))], nil
}

func (c *Coordinator) explainPromises(ctx context.Context, p access.Person, x *Explanation) (err error) {
	x.Promises, err = c.Reservations(ctx, p, PromiseQuery{Scope: x.Scope.String()})
	return err
}

// advisePromises names the reservations, freezes and drains of the scope, with the commands
// that use or lift them.
func advisePromises(x Explanation) []string {
	var out []string
	for _, r := range x.Promises {
		if r.State != reservation.Active {
			out = append(out, fmt.Sprintf("Planned: %s.", r))
			continue
		}
		switch r.Kind {
		case reservation.Units:
			out = append(out, fmt.Sprintf("The scope is %s. To use the reservation: forgeyard run --reservation %s --scope %s -- <command>", r, r.ID, x.Scope))
		case reservation.Freeze:
			out = append(out, fmt.Sprintf("No new lease is granted: the scope is %s. To lift the freeze: forgeyard concurrency unfreeze %s --reason \"<why>\"", r, r.ID),
				fmt.Sprintf("To run in spite of the freeze, with an entry in the audit log: forgeyard run --override-freeze \"<why>\" --scope %s -- <command>", x.Scope))
		case reservation.Drain:
			out = append(out, fmt.Sprintf("No new lease is granted: the scope is %s. To lift the drain: forgeyard concurrency undrain %s --reason \"<why>\"", r, x.Scope))
		}
	}
	return out
}
