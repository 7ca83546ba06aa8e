package site

import (
	"context"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
)

// Reserve makes a reservation, if there is room.
func (p *Person) Reserve(v story.Reserve) {
	p.keepUntil[v.Name] = p.site.agenda.Now() + v.In + v.For
	p.callReplica(func(ctx context.Context, r *Replica) {
		a, _, _ := r.People.CreateReservation(ctx, p.who, inmemory.Promise{
			CommandID: r.NewID(), On: Scope(v.Scope).String(), Owner: "run:" + v.Job, Why: v.Name,
			StartsAt: p.site.database.now().Add(v.In), For: v.For,
		})
		if a.Code == lease.Done {
			p.reservations[v.Name] = a.Reservation.ID
			p.site.notes.Struck(v)
			p.site.notes.Say("%s is reserved for %s", v.Scope, v.Job)
		}
	})
}

// Reservation returns the id of a reservation. It is empty if none was made.
func (p *Person) Reservation(name string) string { return p.reservations[name] }

// liftReservations ends those that last too long because the clock of the database was set back.
func (p *Person) liftReservations() {
	db := &p.site.database
	for _, made := range must(db.reader.Promises(context.Background(), store.PromiseFilter{Kind: reservation.Units})) {
		if p.site.agenda.Now() > p.keepUntil[made.Why] && made.ExpiresAt.After(db.now()) {
			p.callReplica(func(ctx context.Context, r *Replica) {
				_, _, _ = r.People.ReleaseReservation(ctx, p.who, r.NewID(), made.ID, "overdue")
			})
		}
	}
}
