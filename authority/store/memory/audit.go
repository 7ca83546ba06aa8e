package memory

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/refusal"
	"github.com/forgeyard/concurrency/shared/scope"
)

// auditLog holds the lines and their links, both in order.
type auditLog struct {
	lines []store.AuditLine
	links []store.AuditLink
	last  int64 // the highest Seq so far
}

func (l *auditLog) add(lines ...lease.Audit) {
	for _, a := range lines {
		l.last++
		l.lines = append(l.lines, store.AuditLine{Seq: l.last, Audit: a})
	}
}

func (l *auditLog) clone() auditLog {
	return auditLog{lines: slices.Clone(l.lines), links: slices.Clone(l.links), last: l.last}
}

func (l *auditLog) prune(until time.Time, limit int) {
	l.lines = slices.DeleteFunc(l.lines, func(a store.AuditLine) bool {
		if limit == 0 || !a.At.Before(until) {
			return false
		}
		limit--
		return true
	})
}

func (l *auditLog) lastLink() store.AuditLink {
	if len(l.links) == 0 {
		return store.AuditLink{}
	}
	return cloneLink(l.links[len(l.links)-1])
}

func (l *auditLog) find(match func(store.AuditLine) bool) []store.AuditLine {
	var out []store.AuditLine
	for _, line := range l.lines {
		if match(line) {
			out = append(out, line)
		}
	}
	return out
}

func (l *auditLog) countUpTo(seq int64) int {
	return sort.Search(len(l.lines), func(i int) bool { return l.lines[i].Seq > seq })
}

func cloneLink(l store.AuditLink) store.AuditLink {
	l.Body, l.Hash = slices.Clone(l.Body), slices.Clone(l.Hash)
	return l
}

// Audit implements store.Store, newest first.
func (s *Store) Audit(ctx context.Context, of string, limit int) ([]lease.Audit, error) {
	return runRead(ctx, s, "Audit", func(db *Database) (out []lease.Audit) {
		for _, line := range slices.Backward(db.audit.lines) {
			if line.Scope == of && len(out) < limit {
				out = append(out, line.Audit)
			}
		}
		return out
	})
}

func (s *Store) FindAudit(ctx context.Context, f store.AuditFilter, after *store.AuditKey, limit int) ([]store.AuditLine, error) {
	compare := func(a, b store.AuditKey) int {
		if f.BySeq() {
			return cmp.Compare(b.Seq, a.Seq)
		}
		return cmp.Or(b.At.Compare(a.At), cmp.Compare(b.Seq, a.Seq))
	}
	return runRead(ctx, s, "FindAudit", func(db *Database) []store.AuditLine {
		out := db.audit.find(func(l store.AuditLine) bool {
			return f.Matches(l.Audit) && (after == nil || compare(*after, l.Key()) < 0)
		})
		slices.SortFunc(out, func(a, b store.AuditLine) int { return compare(a.Key(), b.Key()) })
		return firstN(out, limit)
	})
}

func (s *Store) CountAudit(ctx context.Context, f store.AuditFilter, most int) (int, error) {
	return runRead(ctx, s, "CountAudit", func(db *Database) int {
		return min(len(db.audit.find(func(l store.AuditLine) bool { return f.Matches(l.Audit) })), most)
	})
}

func (s *Store) AuditLines(ctx context.Context, after, through int64, limit int) ([]store.AuditLine, error) {
	return runRead(ctx, s, "AuditLines", func(db *Database) []store.AuditLine {
		from := db.audit.countUpTo(after)
		return append([]store.AuditLine(nil), firstN(db.audit.lines[from:max(from, db.audit.countUpTo(through))], limit)...)
	})
}

// SettledAudit implements store.Store. A line gets its number at the commit.
func (s *Store) SettledAudit(ctx context.Context, after int64, limit int) ([]store.AuditLine, error) {
	return s.AuditLines(ctx, after, math.MaxInt64, limit)
}

func (s *Store) AuditHead(ctx context.Context) (store.AuditLink, error) {
	return runRead(ctx, s, "AuditHead", func(db *Database) store.AuditLink { return db.audit.lastLink() })
}

func (s *Store) AuditLinks(ctx context.Context, after int64, limit int) ([]store.AuditLink, error) {
	return runRead(ctx, s, "AuditLinks", func(db *Database) (out []store.AuditLink) {
		for _, l := range db.audit.links {
			if l.Number > after && len(out) < limit {
				out = append(out, cloneLink(l))
			}
		}
		return out
	})
}

func (s *Store) AppendAuditLink(ctx context.Context, l store.AuditLink, previous []byte) (bool, error) {
	var follows bool
	err := s.runWrite(ctx, "AppendAuditLink", func(c *call) error {
		head := c.audit.lastLink()
		covers := l.Through == head.Through || c.audit.countUpTo(l.Through) > c.audit.countUpTo(l.Through-1)
		follows = covers && bytes.Equal(head.Hash, previous) && (head.Number == 0 || head.Number == l.Number-1)
		if follows {
			c.audit.links = append(c.audit.links, cloneLink(l))
		}
		return nil
	})
	return zeroOnError(follows, err)
}

func (s *Store) PruneAuditLinks(ctx context.Context, before time.Time, limit int) (int, error) {
	var n int
	err := s.runWrite(ctx, "PruneAuditLinks", func(c *call) error {
		links, lines := c.audit.links, c.audit.lines
		for n < min(limit, len(links)-1) && links[n].Newest < before.Unix() && (len(lines) == 0 || links[n].Through < lines[0].Seq) {
			n++
		}
		c.audit.links = links[n:]
		return nil
	})
	return zeroOnError(n, err)
}

func (s *Store) ReadWebhookCursor(ctx context.Context, name string) (store.WebhookCursor, error) {
	var out store.WebhookCursor
	err := s.runWrite(ctx, "ReadWebhookCursor", func(c *call) error {
		if _, ok := c.webhooks[name]; !ok {
			c.webhooks[name] = store.WebhookCursor{Name: name, Through: c.audit.last}
		}
		out = c.webhooks[name]
		out.Now = c.now()
		return nil
	})
	return zeroOnError(out, err)
}

func (s *Store) SwapWebhookCursor(ctx context.Context, next store.WebhookCursor) (swapped bool, err error) {
	err = s.runWrite(ctx, "SwapWebhookCursor", func(c *call) error {
		n := c.audit.countUpTo(next.Through)
		hasLine := n > 0 && c.audit.lines[n-1].Seq == next.Through && c.audit.lines[n-1].At.Equal(next.ThroughAt)
		stored, ok := c.webhooks[next.Name]
		swapped = ok && stored.Version == next.Version && (stored.Through == next.Through || hasLine)
		if swapped {
			c.webhooks[next.Name] = store.WebhookCursor{Name: next.Name, Version: next.Version + 1, Through: next.Through, State: next.State}
		}
		return nil
	})
	return zeroOnError(swapped, err)
}

// refusalLog holds the records of refusals and their counts.
type refusalLog struct {
	records map[string]refusalRow
	counts  map[countKey]refusalCount
}

type refusalRow struct {
	id, node, body string
	scope          scope.Scope
	at             time.Time
	turnedAway     bool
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
	l.records[r.ID()] = refusalRow{id: r.ID(), node: r.Job.Node, body: r.Encode(), scope: r.Scope, at: r.At, turnedAway: r.TurnedAway()}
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
	row, err := runRead(ctx, s, "Refusal", func(db *Database) refusalRow { return db.refusals.records[id] })
	if err != nil || row.id == "" {
		return nil, err
	}
	r, err := refusal.Decode(row.body)
	return &r, err
}

func (s *Store) TurnedAway(ctx context.Context, sc scope.Scope, since time.Time, limit int) ([]refusal.Record, error) {
	rows, err := runRead(ctx, s, "TurnedAway", func(db *Database) []refusalRow {
		return firstN(db.refusals.findNewestFirst(func(r refusalRow) bool { return r.scope == sc && r.turnedAway && !r.at.Before(since) }), limit)
	})
	out := make([]refusal.Record, len(rows))
	for i := 0; i < len(rows) && err == nil; i++ {
		out[i], err = refusal.Decode(rows[i].body)
	}
	return zeroOnError(out, err)
}

func (s *Store) CountTurnedAway(ctx context.Context, since map[scope.Scope]time.Time) (map[scope.Scope]int, error) {
	return runRead(ctx, s, "CountTurnedAway", func(db *Database) map[scope.Scope]int {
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

func (s *Store) Lease(ctx context.Context, id string) (*lease.Lease, error) {
	return runRead(ctx, s, "Lease", func(db *Database) *lease.Lease {
		if l, ok := db.leases.get(id); ok {
			return &l
		}
		return nil
	})
}
