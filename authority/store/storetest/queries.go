package storetest

import (
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/listsql"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// QueriesOfWhatIsAlive returns the queries of lists and counts that must not read what has ended.
// An SQL store checks their plans.
func QueriesOfWhatIsAlive(d listsql.Dialect) []listsql.Query {
	sc, _ := scope.Parse("acme/environment:prod")
	of, at := store.Selection{{"acme/*", "beta/device:*"}}, time.Unix(1, 0)
	after, holder := &store.Cursor{At: at, ID: "ZZ"}, lease.Holder{Kind: lease.HolderRun, ID: "web"}
	out := []listsql.Query{d.HeldBySession(nil), d.HeldBySession(of), d.CountClosed(of), d.Positions([]string{"W1"})}
	out = append(out, d.ClosedAfter(`c.name`, of, sc.ID(), 0).Parts()...)
	for _, f := range []store.LeaseFilter{{}, {Scopes: of, After: after}, {Scope: sc}, {Node: "n", Search: "x"}, {State: lease.Draining}, {Holder: holder}} {
		out = append(append(out, d.CountLeases(f)), d.Leases(`l.id, l.node`, f).Parts()...)
	}
	for _, f := range []store.WaiterFilter{{}, {Scopes: of, After: after, AsOf: at}, {Scope: sc, After: after}, {Parked: true, Search: "x"}, {Holder: holder}} {
		out = append(append(out, d.CountWaiters(f)), d.Waiters(f).Parts()...)
	}
	for _, f := range []store.PromiseFilter{{}, {Scopes: of, After: after, AsOf: at}} {
		reservations, _ := d.Promises(f, func(q listsql.Query) ([]string, error) {
			out = append(out, q)
			return nil, nil
		})
		out = append(append(out, reservations.Count()), reservations.List(`r.id, r.why`).Parts()...)
	}
	open := store.KeyFilter{States: []idempotency.State{idempotency.Unknown}}
	return append(append(out, d.CountKeys(open)), d.Keys(`i.body`, open).Parts()...)
}
