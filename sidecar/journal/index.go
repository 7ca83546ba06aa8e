package journal

import (
	"github.com/forgeyard/concurrency/shared/effect"
)

// index keeps in memory the effects without an outcome, and those whose outcome is not in the store
// yet or not reported to the authority. The rest is only in the store, so that memory does not grow
// with it. The journal's mutex guards it.
type index struct {
	live      map[string]*record
	byKey     map[callKey]string             // the latest live effect with a caller's key
	unsettled map[string]*unsettledEffects   // by lease
	copies    map[string]map[string]struct{} // the unsettled copies of each effect
	waiters   map[string][]chan struct{}
	unacked   map[string]struct{} // effects whose state the authority has not acknowledged
	reported  map[string]struct{} // effects that were reported to it while they were not settled
	stalled   map[string]string   // the lease of each stream of MarkStalled, until that is retracted or pruned
	recent    recentEffects
	written   writtenLeases
}

// record is a live effect.
type record struct {
	effect.Effect
	writes int // that are not in the store yet
	// retraction is the reason of RetractStreams for a stream that was still open then. It is not stored, because
	// the next process makes an open stream unknown anyway.
	retraction string
	// isJobInterrupted is set by MarkWritesCut if the client has left no write yet.
	isJobInterrupted bool
	// ended is closed when the open effect ends. It is nil if nobody waits for that.
	ended chan struct{}
}

// unsettledEffects are the open and unknown effects of one lease.
type unsettledEffects struct {
	ids           map[string]struct{}
	open, unknown int
	summaries     map[string]string // by provider: the id of its latest summary, see Summarize
}

func (u *unsettledEffects) adjustCount(s effect.State, n int) {
	switch {
	case s == effect.Unknown:
		u.unknown += n
	case !isSettled(s):
		u.open += n
	}
}

// callKey is a caller's idempotency key, which counts within one scope and
// provider.
type callKey struct{ scope, provider, key string }

func newIndex() index {
	return index{
		live:      map[string]*record{},
		byKey:     map[callKey]string{},
		unsettled: map[string]*unsettledEffects{},
		copies:    map[string]map[string]struct{}{},
		waiters:   map[string][]chan struct{}{},
		unacked:   map[string]struct{}{},
		reported:  map[string]struct{}{},
		stalled:   map[string]string{},
		written:   writtenLeases{hasWritten: map[string]bool{}, changed: map[string]bool{}},
	}
}

func toCallKey(e effect.Effect) callKey {
	return callKey{scope: e.Scope.String(), provider: e.Provider, key: e.Key}
}

func isSettled(s effect.State) bool {
	return s == effect.Succeeded || s == effect.Failed || s == effect.Reconciled
}

// get returns a live effect.
func (x *index) get(id string) (effect.Effect, bool) {
	if r := x.live[id]; r != nil {
		return r.Effect, true
	}
	return effect.Effect{}, false
}

// findRetraction returns "" unless an effect was retracted while it was open.
func (x *index) findRetraction(id string) string {
	if r := x.live[id]; r != nil {
		return r.retraction
	}
	return ""
}

func (x *index) put(e effect.Effect) *record {
	r := x.live[e.ID]
	if r == nil {
		r = &record{}
		x.live[e.ID] = r
	}
	old := r.Effect
	r.Effect = e
	if r.ended != nil && !e.Open() {
		close(r.ended)
		r.ended = nil
	}
	if e.Key != "" && !e.Refused {
		x.byKey[toCallKey(e)] = e.ID
	}
	u := x.unsettled[e.Lease]
	if u == nil {
		u = &unsettledEffects{ids: map[string]struct{}{}}
		x.unsettled[e.Lease] = u
	}
	if old.ID != "" {
		u.adjustCount(old.State, -1)
	}
	u.adjustCount(e.State, 1)
	if isSettled(e.State) {
		delete(u.ids, e.ID)
		x.recent.addEffect(e)
	} else {
		u.ids[e.ID] = struct{}{}
	}
	x.written.noteEffect(&r.Effect)
	x.indexCopy(e)
	x.markForReport(e)
	x.wakeIfSettled(e.Lease, u)
	return r
}

func (x *index) indexCopy(e effect.Effect) {
	if e.CopyOf == "" {
		return
	}
	if x.copies[e.CopyOf] == nil {
		x.copies[e.CopyOf] = map[string]struct{}{}
	}
	x.copies[e.CopyOf][e.ID] = struct{}{}
	if isSettled(e.State) {
		delete(x.copies[e.CopyOf], e.ID)
	}
	if len(x.copies[e.CopyOf]) == 0 {
		delete(x.copies, e.CopyOf)
	}
}

// evictIfDone removes a settled effect from memory once it is in the store and needs no report.
func (x *index) evictIfDone(id string) {
	r := x.live[id]
	if r == nil || r.writes > 0 || !isSettled(r.State) {
		return
	}
	if _, due := x.unacked[id]; due {
		return
	}
	delete(x.live, id)
	if r.Key != "" && x.byKey[toCallKey(r.Effect)] == id {
		delete(x.byKey, toCallKey(r.Effect))
	}
}

// forgetDropped forgets what the file does not have any more.
func (x *index) forgetDropped(ids []string) {
	for _, id := range ids {
		delete(x.unacked, id)
		delete(x.reported, id)
		delete(x.stalled, id)
		x.evictIfDone(id)
	}
}

// wakeIfSettled notifies the callers that wait for a lease, when it has no open effect left.
func (x *index) wakeIfSettled(lease string, u *unsettledEffects) {
	if u.open == 0 {
		for _, w := range x.waiters[lease] {
			close(w)
		}
		delete(x.waiters, lease)
	}
	if len(u.ids) == 0 {
		delete(x.unsettled, lease)
	}
}

func (x *index) countUnsettled(lease string) (open, unknown int) {
	if u := x.unsettled[lease]; u != nil {
		return u.open, u.unknown
	}
	return 0, 0
}

// listUnsettled returns the open and unknown effects of a lease, the oldest first.
func (x *index) listUnsettled(lease string) (records []*record) {
	if u := x.unsettled[lease]; u != nil {
		for _, id := range sortedKeys(u.ids) {
			records = append(records, x.live[id])
		}
	}
	return records
}

func (x *index) listOpenEffects() []effect.Effect {
	var out []effect.Effect
	for _, u := range x.unsettled {
		for id := range u.ids {
			if e, _ := x.get(id); e.Open() {
				out = append(out, e)
			}
		}
	}
	return out
}
