package operator

import (
	"cmp"
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/reservation"
)

// PromiseQuery selects reservations. Zero fields select all that are alive.
type PromiseQuery struct {
	Scope  string // a scope or a pattern, with the freezes that cover it
	Tenant string
	Kind   reservation.Kind
	Ended  bool

	Page page.Request `json:"-"` // 1000 rows unless it names a limit; at most 10000
}

// Reservations returns a page of the reservations on scopes that the user reads, in their present
// state. Those that are alive come first, and each part starts with the newest.
func (c *Coordinator) Reservations(ctx context.Context, p access.Person, q PromiseQuery) (none page.Of[reservation.Reservation], _ error) {
	of, _, err := parseScopeSelection(p, q.Scope, q.Tenant)
	pg, errPage := c.parsePageRequest(page.Named("reservations", q), q.Page)
	if err := cmp.Or(err, input.CheckFilter("kind", q.Kind, reservation.Kinds()), errPage); err != nil {
		return none, err
	}
	now, view := c.cfg.Engine.StoreNow(), ViewOf(p)
	f := store.PromiseFilter{Scopes: of, Kind: q.Kind, Ended: q.Ended, AsOf: now, After: pg.after, Limit: pg.storeLimit()}
	if q.Ended {
		f.AsOf = pg.asOf
	}
	rows, err := c.cfg.Store.Promises(ctx, f)
	if err != nil {
		return none, err
	}
	found, err := buildPage(pg, rows, f.Cursor, func() (int, error) { return c.cfg.Store.CountPromises(ctx, f) })
	return page.Map(found, func(r reservation.Reservation) reservation.Reservation { return view.Reservation(r.At(now)) }), err
}

func (c *Coordinator) explainReservations(ctx context.Context, view View, x *Explanation) error {
	now := c.cfg.Engine.StoreNow()
	alive, err := c.cfg.Store.Promises(ctx, store.PromiseFilter{Scopes: store.Selection{{x.Scope.String()}}, AsOf: now})
	for _, r := range alive {
		x.Promises = append(x.Promises, view.Reservation(r.At(now)))
	}
	return err
}

// adviseReservations names the reservations, freezes and drains of the scope, with the commands
// that use or lift them.
func adviseReservations(x Explanation) []string {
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
			out = append(out, fmt.Sprintf("No new lease is granted: the scope is %s. To lift the freeze: forgeyard unfreeze %s --reason \"<why>\"", r, r.ID),
				fmt.Sprintf("To run in spite of the freeze, with an entry in the audit log: forgeyard run --override-freeze \"<why>\" --scope %s -- <command>", x.Scope))
		case reservation.Drain:
			out = append(out, fmt.Sprintf("No new lease is granted: the scope is %s. To lift the drain: forgeyard concurrency undrain %s --reason \"<why>\"", r, x.Scope))
		}
	}
	return out
}
