package site

import (
	"context"
	"strings"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
)

func (p *Person) lowerOrdinal(v story.LowerOrdinal) {
	view, err := p.site.database.reader.Scope(context.Background(), Scope(v.Scope))
	from := view.Record.Ordinal
	if err != nil || from == 0 {
		return
	}
	p.callReplica(func(ctx context.Context, r *Replica) {
		a, _, _ := r.People.LowerOrdinal(ctx, p.who, inmemory.LowerOrdinal{
			CommandID: r.NewID(),
			Scope:     Scope(v.Scope).String(),
			From:      from,
			To:        from / 2,
			Reason:    "a mistake",
		})
		if a.Code == lease.Done {
			p.site.notes.Struck(v)
		}
		if a.Code == lease.Done && !strings.Contains(a.Detail, "it may ") { // such a warning promises nothing
			p.site.Judge.AcknowledgeLowering(Scope(v.Scope), from/2)
		}
	})
}
