package machine

import (
	"slices"

	"github.com/forgeyard/concurrency/sidecar/node"
)

// Cache is the file that the core writes.
type Cache struct {
	node.Stored
	Receipts []node.Receipt
}

// Clone returns a copy that later changes do not reach.
func (c Cache) Clone() Cache {
	c.Holds = slices.Clone(c.Holds)
	c.Waiting = slices.Clone(c.Waiting)
	c.Covers = slices.Clone(c.Covers)
	c.Receipts = slices.Clone(c.Receipts)
	c.Results, c.Uses = slices.Clone(c.Results), slices.Clone(c.Uses)
	return c
}

// Apply stores one change.
func (c *Cache) Apply(change node.Change) {
	request := func(w node.WaitingRecord) string { return w.Request }
	covered := func(c node.Cover) string { return c.Lease }
	ended := func(r node.LeaseResult) string { return r.Lease }
	used := func(u node.UseRecord) string { return u.Lease }
	switch v := change.(type) {
	case node.Nonce:
		c.Nonce = string(v)
	case node.SessionRecord:
		c.Session = v
	case node.DeleteSession:
		c.Stored = node.Stored{Covers: c.Covers, Results: c.Results, Uses: c.Uses}
	case node.HoldRecord:
		c.Holds = upsertRow(c.Holds, v, node.HoldRecord.ID)
	case node.DeleteHold:
		c.Holds = removeRow(c.Holds, string(v), node.HoldRecord.ID)
	case node.WaitingRecord:
		c.Waiting = upsertRow(c.Waiting, v, request)
	case node.DeleteWaiting:
		c.Waiting = removeRow(c.Waiting, string(v), request)
	case node.Cover:
		c.Covers = upsertRow(c.Covers, v, covered)
	case node.DeleteCover:
		c.Covers = removeRow(c.Covers, string(v), covered)
	case node.LeaseResult:
		c.Results = upsertRow(c.Results, v, ended)
	case node.DeleteResult:
		c.Results = removeRow(c.Results, string(v), ended)
	case node.UseRecord:
		c.Uses = upsertRow(c.Uses, v, used)
	case node.DeleteUse:
		c.Uses = removeRow(c.Uses, string(v), used)
	case node.Receipt:
		c.keepHighest(v)
	}
}

func (c *Cache) keepHighest(r node.Receipt) {
	if !slices.ContainsFunc(c.Receipts, func(have node.Receipt) bool { return have.Scope == r.Scope && have.Epoch >= r.Epoch }) {
		c.Receipts = upsertRow(c.Receipts, r, func(r node.Receipt) string { return r.Scope })
	}
}

func upsertRow[T any](rows []T, row T, key func(T) string) []T {
	return append(removeRow(rows, key(row), key), row)
}

func removeRow[T any](rows []T, name string, key func(T) string) []T {
	return slices.DeleteFunc(rows, func(row T) bool { return key(row) == name })
}

func without[T comparable](list []T, one T) []T {
	return slices.DeleteFunc(list, func(have T) bool { return have == one })
}
