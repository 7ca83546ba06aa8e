package node

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// hold is one scope of a request.
type hold struct {
	number uint64 // orders the holds of a node
	of     *request
	ask    Ask
	stage  stage
	term   ownership.Term // without what the Trust adds
	grant
	end
}

// grant is what a hold knows of its lease. A request that is made again begins without one.
type grant struct {
	lease     string           // chosen before the request is sent
	version   lease.SetVersion // an older set cannot have the lease yet
	since     time.Time
	limit     boottime.Instant // its latest deadline; zero: none
	limitedBy string           // when known
	tenure    tenure
	live      bool // it needs no claim
	shared    bool // the lease was another hold's before
	former    bool // the lease is from the former process
}

// tenure says whether a lease is relied on.
type tenure uint8

const (
	unused   tenure = iota // not yet
	renewed                // for as long as the session
	lapsed                 // not any more: its deadlines stay as they are
	orphaned               // its session has ended, so there is nobody to release to
)

// end is what is known about the end of a hold.
type end struct {
	why       lease.EndReason // that its release names
	ending    Ending
	keeps     bool   // its release asks for a keep
	noHeir    string // why the scope was not handed on
	reset     Reset  // of its hook
	refusedAt uint64 // the last message before its release was refused; 0 once a later set has the lease
	activity  activity
	newsBy    boottime.Instant // a release that was sent during a standstill is read by then
	left      bool             // the caller needs to learn nothing more
}

func (h *hold) renewed() bool { return h.tenure == renewed }

func (h *hold) granted() bool { return h.stage != asked && h.term.Lease != "" }

// is reports whether l, which has the id of its lease, is that lease. After a restore the authority
// can grant one request a second time, with the same id and a higher epoch.
func (h *hold) is(l *lease.Lease) bool { return !h.granted() || h.term.Epoch == l.Epoch }

// final reports whether the caller has seen the last state.
func (h *hold) final() bool {
	return h.term.State == ownership.Lost || h.term.State == ownership.Unowned
}

func (h *hold) ref() LeaseRef { return RefOf(h.term) }

func (h *hold) entry() Entry { return Entry{Term: h.term, Renewed: h.renewed(), Limit: h.limit} }

// named lists the holds that the key of h stands for. That of the first hold stands for all of its
// request, and so does any while they wait.
func (h *hold) named() []*hold {
	if h == h.of.holds[0] || h.stage.unopened() {
		return h.of.holds
	}
	return []*hold{h}
}

// group is a set of holds.
type group map[*hold]bool

// list returns its holds, the oldest first.
func (g group) list() []*hold {
	if len(g) == 0 {
		return nil
	}
	return slices.SortedFunc(maps.Keys(g), byAge)
}

func byAge(a, b *hold) int { return cmp.Compare(a.number, b.number) }
