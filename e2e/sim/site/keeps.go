package site

import (
	"context"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// endKeeps ends the keeps that last too long because the clock of the database was set back to before
// their start. Every other keep has to run out by itself.
func (p *Person) endKeeps() {
	db := &p.site.database
	for _, k := range must(db.reader.Leases(context.Background(), store.LeaseFilter{Holder: lease.Holder{Kind: lease.HolderPipeline}})) {
		if k.AcquiredAt.After(db.now()) {
			p.callReplica(func(ctx context.Context, r *Replica) {
				_, _, _ = r.People.ForceRelease(ctx, p.who, inmemory.ForceRelease{
					CommandID: r.NewID(),
					Scope:     k.Scope.String(),
					Epoch:     k.Epoch,
					Reason:    "overdue",
				})
			})
		}
	}
}
