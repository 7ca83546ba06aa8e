package memory

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/refusal"
	"github.com/forgeyard/concurrency/shared/scope"
)

// refusalLog holds the records of refusals and their counts.
type refusalLog struct {
	records map[string]refusalRow
	counts  map[countKey]refusalCount
}

type refusalRow struct {
	id, node, body string
	scope          scope.Scope
	at             time.Time
}

type countKey struct {
	scope  scope.Scope
	minute int64
	reason lease.Reason
}

type refusalCount struct {
	at       time.Time // of the last request
	requests int
}

func newRefusalLog() refusalLog {
	return refusalLog{records: map[string]refusalRow{}, counts: map[countKey]refusalCount{}}
}

func (l refusalLog) clone() refusalLog {
	return refusalLog{records: maps.Clone(l.records), counts: maps.Clone(l.counts)}
}

// findNewestFirst returns the records that match, newest first.
func (l refusalLog) findNewestFirst(match func(refusalRow) bool) []refusalRow {
	rows := slices.DeleteFunc(slices.Collect(maps.Values(l.records)), func(r refusalRow) bool { return !match(r) })
	slices.SortFunc(rows, func(a, b refusalRow) int { return cmp.Or(b.at.Compare(a.at), cmp.Compare(b.id, a.id)) })
	return rows
}

func (l refusalLog) put(r refusal.Record) {
	if _, known := l.records[r.ID()]; known {
		return
	}
	l.records[r.ID()] = refusalRow{id: r.ID(), node: r.Job.Node, body: r.Encode(), scope: r.Scope, at: r.At}
	if r.TurnedAway() {
		key := countKey{r.Scope, r.At.Truncate(time.Minute).Unix(), r.Reason}
		count := l.counts[key]
		l.counts[key] = refusalCount{at: slices.MaxFunc([]time.Time{count.at, r.At}, time.Time.Compare), requests: count.requests + 1}
	}
	ofNode := l.findNewestFirst(func(row refusalRow) bool { return row.scope == r.Scope && row.node == r.Job.Node })
	for _, row := range ofNode[min(len(ofNode), store.RefusalsOfNode):] {
		delete(l.records, row.id)
	}
}

func (s *Store) PutRefusals(ctx context.Context, records []refusal.Record) error {
	return s.runWrite(ctx, "PutRefusals", func(c *call) error {
		forEach(records, c.refusals.put)
		return nil
	})
}

func (s *Store) Refusal(ctx context.Context, id string) (*refusal.Record, error) {
	row, err := s.runRead(ctx, "Refusal", func(db *Database) refusalRow { return db.refusals.records[id] })
	if err != nil || row.id == "" {
		return nil, err
	}
	r, err := refusal.Decode(row.body)
	return &r, err
}

func (s *Store) LatestRefusals(ctx context.Context, of store.Selection, limit int) ([]refusal.Record, error) {
	rows, err := s.runRead(ctx, "LatestRefusals", func(db *Database) []refusalRow {
		return firstN(db.refusals.findNewestFirst(func(r refusalRow) bool { return of.Selects(r.scope.String()) }), limit)
	})
	out := make([]refusal.Record, len(rows))
	for i := 0; i < len(rows) && err == nil; i++ {
		out[i], err = refusal.Decode(rows[i].body)
	}
	return zeroOnError(out, err)
}

func (s *Store) CountTurnedAway(ctx context.Context, since map[scope.Scope]time.Time) (map[scope.Scope]int, error) {
	return s.runRead(ctx, "CountTurnedAway", func(db *Database) map[scope.Scope]int {
		out := map[scope.Scope]int{}
		for key, count := range db.refusals.counts {
			if from, wanted := since[key.scope]; wanted && !count.at.Before(from) {
				out[key.scope] += count.requests
			}
		}
		return out
	})
}

func (s *Store) PruneRefusals(ctx context.Context, before time.Time, keep, limit int) (bool, error) {
	var most int
	err := s.runWrite(ctx, "PruneRefusals", func(c *call) error {
		most = max(pruneOldest(c.refusals.records, func(r refusalRow) time.Time { return r.at }, before, keep, limit),
			pruneOldest(c.refusals.counts, func(c refusalCount) time.Time { return c.at }, before, keep, limit))
		return nil
	})
	return zeroOnError(most == limit, err)
}

// pruneOldest deletes at most limit rows, and returns how many.
func pruneOldest[K comparable, V any](rows map[K]V, at func(V) time.Time, before time.Time, keep, limit int) int {
	keys := slices.SortedFunc(maps.Keys(rows), func(a, b K) int { return at(rows[a]).Compare(at(rows[b])) })
	n := 0
	for ; n < min(limit, len(keys)) && (len(keys)-n > keep || at(rows[keys[n]]).Before(before)); n++ {
		delete(rows, keys[n])
	}
	return n
}
