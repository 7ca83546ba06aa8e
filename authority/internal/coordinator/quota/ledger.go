package quota

import (
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
)

// account is what a quota counts for: a tenant, or the session of a node.
type account struct{ tenant, session string }

// usage is what an account has.
type usage struct{ leases, waiting int }

// entryID names a lease or a request that waits.
type entryID struct {
	id    string
	waits bool
}

// entry is a lease or a request.
type entry struct {
	session string
	tenants []string // one for each scope
}

// totals are the sums of entries.
type totals map[account]usage

// addEntry counts an entry sign times.
func (t totals) addEntry(e entry, waits bool, sign int) {
	waiting := 0
	if waits {
		waiting = sign
	}
	t.adjustUsage(account{session: e.session}, sign*len(e.tenants), waiting)
	for i, tenant := range e.tenants {
		if slices.Index(e.tenants, tenant) == i {
			t.adjustUsage(account{tenant: tenant}, sign*countTenant(e.tenants, tenant), waiting)
		}
	}
}

func (t totals) adjustUsage(a account, leases, waiting int) {
	t[a] = usage{leases: t[a].leases + leases, waiting: t[a].waiting + waiting}
	if t[a] == (usage{}) {
		delete(t, a)
	}
}

func countTenant(tenants []string, tenant string) (n int) {
	for _, t := range tenants {
		if t == tenant {
			n++
		}
	}
	return n
}

// ledger knows each lease and waiting request by its id, so that a change counts once however
// often it is reported. It is not safe for concurrent use.
type ledger struct {
	entries map[entryID]entry
	totals  totals
	// changed has what this replica has put or, as nil, removed since the last read of the store began.
	changed map[entryID]*entry
}

func newLedger(uses []store.QuotaItem) *ledger {
	l := &ledger{entries: make(map[entryID]entry, len(uses)), totals: totals{}, changed: map[entryID]*entry{}}
	for _, u := range uses {
		id := entryID{id: u.ID, waits: u.Waits}
		l.entries[id] = entry{session: u.Session, tenants: append(l.entries[id].tenants, u.Tenant)}
	}
	for id, e := range l.entries {
		l.totals.addEntry(e, id.waits, 1)
	}
	return l
}

// put adds an entry, unless its end was reported first.
func (l *ledger) put(id entryID, e entry) {
	if last, known := l.changed[id]; known && last == nil {
		return
	}
	l.remove(id)
	l.entries[id], l.changed[id] = e, &e
	l.totals.addEntry(e, id.waits, 1)
}

func (l *ledger) remove(id entryID) {
	if e, ok := l.entries[id]; ok {
		l.totals.addEntry(e, id.waits, -1)
		delete(l.entries, id)
	}
	l.changed[id] = nil
}

// resetChanges forgets the changes so far: a read that begins now finds them in the store.
func (l *ledger) resetChanges() { l.changed = map[entryID]*entry{} }

// replayChanges applies the changes that former has seen since resetChanges.
func (l *ledger) replayChanges(former *ledger) {
	for id, e := range former.changed {
		if e == nil {
			l.remove(id)
		} else {
			l.put(id, *e)
		}
	}
}
