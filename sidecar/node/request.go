package node

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// request is a Request with its holds. They are granted together or not at all.
type request struct {
	Request
	holds    []*hold
	askedAt  boottime.Instant
	digested string    // what it asks for; empty: it has no command id, or an earlier release has stored it
	family   string    // the operation within which its holds are shared
	workers  []Binding // after a restart: what its caller had started, until all of that has exited
	attempt
}

// attempt is one time that a request is sent.
type attempt struct {
	id        string  // its name at the authority
	sent      []*hold // those that its operation does not hold already
	place     place
	lookPause time.Duration
	taken     bool // the caller has claimed the grant
}

// place says whether the authority has a request in its queues.
type place uint8

const (
	unqueued place = iota
	queued
	served // a set showed that it was granted, and lacked some of its leases
)

// waits reports whether the request is still to be granted.
func (r *request) waits() bool { return r.holds[0].stage.unopened() }

// granted reports whether any of what was sent has a lease.
func (r *request) granted() bool { return slices.ContainsFunc(r.sent, (*hold).granted) }

// incomplete reports whether any of what was sent still has no lease.
func (r *request) incomplete() bool {
	return slices.ContainsFunc(r.sent, func(h *hold) bool { return h.stage == asked })
}

func (r *request) scopes() []scope.Scope {
	out := make([]scope.Scope, len(r.sent))
	for i, h := range r.sent {
		out[i] = h.ask.Scope
	}
	return out
}

// asks lists the scopes of a request.
func (r *Request) asks() []Ask { return append([]Ask{r.Ask}, r.More...) }

// digest stands for everything that a request asks for, also after a restart. The holder does not
// count, because its default names the calling process, nor does the wait. The lineage is compared
// by itself.
func (r *Request) digest() string {
	h := sha256.New()
	fmt.Fprintf(h, "%q %q %q %q %d %t", cmp.Or(r.Purpose, lease.Work), r.Mode, r.Operation, r.Override, r.Ordinal, r.Heir)
	if r.inPipeline() { // any other request has the digest that an earlier release has stored
		fmt.Fprintf(h, " keep %d %t", r.KeepFor, r.IfKept)
	}
	for _, a := range r.asks() {
		fmt.Fprintf(h, " %q %d %q", a.Scope.String(), max(a.Units, 1), a.Reservation)
		if a.Expected != nil {
			fmt.Fprintf(h, " if %d", *a.Expected)
		}
	}
	return hex.EncodeToString(h.Sum(nil))
}

// repeats reports whether again asks for the same. A lineage that is not named is the parent's.
func (r *request) repeats(again Request) bool {
	inherited := again.Lineage == "" && again.Parent != (ownership.Key{})
	if r.Lineage != again.Lineage && !inherited {
		return false
	}
	if r.digested != "" {
		return r.digested == again.digest() && len(r.holds) == len(again.asks()) // a restart drops holds that are over
	}
	return cmp.Or(r.Purpose, lease.Work) == cmp.Or(again.Purpose, lease.Work) &&
		slices.EqualFunc(r.holds, again.asks(), func(h *hold, a Ask) bool { return h.ask.Scope == a.Scope })
}
