package site

import (
	"context"
	"slices"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/idempotency"
)

// openKeys lists the idempotency records without an outcome.
func (s *Site) openKeys() []idempotency.Record {
	const all = 100
	return must(s.database.reader.Keys(context.Background(), store.KeyFilter{
		States: []idempotency.State{idempotency.InProgress, idempotency.Unknown},
		Limit:  all,
	}))
}

// IsAttemptInProgress reports whether the database lacks the outcome of an attempt that it has.
func (s *Site) IsAttemptInProgress(id string) bool {
	return slices.ContainsFunc(s.openKeys(), func(r idempotency.Record) bool { return r.Attempt == id && r.State == idempotency.InProgress })
}

// resolveKeys resolves the unknown outcomes as successes. The authority refuses that for a request that runs.
func (p *Person) resolveKeys() {
	for _, open := range p.site.openKeys() {
		p.callReplica(func(ctx context.Context, r *Replica) {
			found := inmemory.KeyFinding{
				Attempt: open.Attempt,
				Outcome: idempotency.Outcome{State: idempotency.Succeeded},
				Seen:    "it is there",
			}
			if a, _ := r.People.ResolveKey(ctx, p.who, found); a.Code == idempotency.Resolved {
				p.site.notes.Count(story.KeyResolved)
			}
		})
	}
}
