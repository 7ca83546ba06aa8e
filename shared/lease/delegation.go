package lease

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// A delegation is a lease with a block of epochs, under which its node grants the scope by itself (DESIGN 3,
// Delegation). Its own epoch is the last of the block, so its receipt covers every use.

// HolderDelegation is the holder of a delegation. Its id is the first epoch of the block.
const HolderDelegation HolderKind = "delegation"

// Converted ends a delegation whose running use has become an ordinary lease.
const Converted EndReason = "converted"

// Recalling says, with Busy, that a delegation is in the way and was recalled.
const Recalling Reason = "recalling"

// Limits of a delegation.
const (
	MaxDelegatedUses = 4096
	MaxDelegationAge = time.Minute // after which its node begins no use
	RecallTimeout    = time.Second // how long a request that cannot queue waits for a recall
)

// IsDelegation reports whether l lets its node grant the scope.
func (l Lease) IsDelegation() bool { return l.Holder.Kind == HolderDelegation }

// IsRecalled reports whether l is a delegation under which no use may begin. A reclaimed delegation
// counts as recalled, because the failover may have lost a recall.
func (l Lease) IsRecalled() bool {
	if !l.IsDelegation() {
		return false
	}
	return l.EndReason != "" || l.hasMark(markRecalled) || l.hasMark(markReclaimed)
}

// FirstEpoch returns the epoch of the first use of a delegation, and the epoch of any other lease.
func (l Lease) FirstEpoch() epoch.Epoch {
	if first, ok := parseDelegationHolder(l.Holder); ok {
		return first
	}
	return l.Epoch
}

// Delegates reports whether l is a delegation that has the epoch e for a use.
func (l Lease) Delegates(e epoch.Epoch) bool { return l.FirstEpoch() <= e && e < l.Epoch }

// AllowsDelegation reports whether a node may grant s by itself. The authority cannot tell whether a dead
// node was using its delegation, so the end of a delegation must not close the scope. A device is never
// delegated, because a request for any device would not recall it.
func (p Policy) AllowsDelegation(s scope.Scope) bool {
	if p.Delegate <= 0 || s.Kind() == scope.Device {
		return false
	}
	hasOneHolder := p.Requirement == Exclusive && p.Mode != ModeAllowParallel
	needsAuthority := p.MaxHold > 0 || p.ConfirmEach || p.ConfinedOnly
	return hasOneHolder && p.OnUncleanEnd == FreeAfter && !needsAuthority
}

// findDelegationObstacle says why the scope must not be delegated now, or returns "".
func (f Facts) findDelegationObstacle(p Policy, c Case) string {
	switch {
	case !p.AllowsDelegation(c.Scope.Scope):
		return "the policy does not allow it"
	case c.Scope.Queued > 0:
		return "a request waits"
	case slices.ContainsFunc(c.Reservations, func(r reservation.Reservation) bool { return r.State.Alive() }):
		return "the scope is frozen, drained or reserved"
	case f.Domains != nil && f.BarredForLong(c.Scope.Scope.String()) != nil:
		return "its domain may change its site"
	}
	return ""
}

// DelegationRequest asks that a release leaves the scope with its node. The zero value asks for nothing.
type DelegationRequest struct {
	LeaseID string // ULID, fresh
	Uses    int
}

// Delegate adds a delegation to a release. ch and a are the results of Release on c, and the release takes
// effect in any case. The response says whether the policy allows a delegation, and has the new one in More.
func Delegate(f Facts, p Policy, c Case, ch Change, a Answer, r DelegationRequest) (Change, Answer) {
	if a.Code != Done || !p.AllowsDelegation(c.Scope.Scope) {
		return ch, a
	}
	a.Delegate = p.Delegate
	l := *a.Lease
	was, _ := c.findLease(Ref{Session: l.Session, Lease: l.ID, Epoch: l.Epoch})
	isClean := l.EndReason == Released && l.Unknown == 0 && !was.IsRecalled()
	if r.Uses <= 0 || !isClean {
		return ch, a
	}
	after := c.Apply(ch)
	s := after.Sessions[l.Session]
	if !f.Alive(s) || f.findDelegationObstacle(p, after) != "" {
		return ch, a
	}
	granted, ok := f.grantDelegation(p, after, s, r)
	if !ok {
		return ch, a
	}
	a.More = granted.Leases
	a.Epoch = granted.Scope.Epoch
	a.Version = granted.Sessions[0].Version(f.Generation)
	return ch.merge(granted), a
}

// grantDelegation grants an ordinary lease, and moves its epoch to the end of the block.
func (f Facts) grantDelegation(p Policy, c Case, s Session, r DelegationRequest) (Change, bool) {
	request := AcquireRequest{Session: s.ID, LeaseID: r.LeaseID, Purpose: Work, Live: true, Supersedable: p.Supersedable}
	if f.checkGrantable(p, c, request) != nil {
		return Change{}, false
	}
	ch, a := f.grantLease(p, c, s, request, nil)
	first := a.Epoch
	last := first + epoch.Epoch(min(r.Uses, MaxDelegatedUses))
	fitsGeneration := (last + 1).Generation() == first.Generation() // the end of the delegation takes one more epoch
	if a.Code != Acquired || !fitsGeneration {
		return Change{}, false
	}
	d := &ch.Leases[0]
	d.Holder = newDelegationHolder(first)
	d.Epoch = last
	ch.Scope.Epoch = last
	line := f.newAuditLine("node "+s.Node, auditaction.ScopeDelegated, *d, fmt.Sprintf("from epoch %d to epoch %d", first, last-1))
	ch.Audit = append(ch.Audit, line)
	return ch, true
}

// Recall asks the node of a delegation to begin no further use, and to give the scope back. It ends nothing.
func (f Facts) Recall(c Case, why string) Change {
	for _, l := range c.Leases {
		if l.IsDelegation() && !l.IsRecalled() {
			s := c.Sessions[l.Session]
			s.SetVersion++
			l.setMark(markRecalled, Authority)
			line := f.newAuditLine(Authority, auditaction.DelegationRecalled, l, why)
			return Change{Leases: []Lease{l}, Sessions: []Session{s}, Audit: []Audit{line}}
		}
	}
	return Change{}
}

func (f Facts) recallIfObstructed(p Policy, c Case) Change {
	if why := f.findDelegationObstacle(p, c); why != "" {
		return f.Recall(c, why)
	}
	return Change{}
}

// addDelegationEnd completes the change that ends the delegation d. Its uses have not raised the epoch of
// the scope, so its end does: an epoch that was read meanwhile is no valid expected version.
func addDelegationEnd(ch Change, c Case, d Lease) Change {
	rec := c.Apply(ch).Scope
	rec.Epoch = max(rec.Epoch, d.Epoch+1)
	ch.Scope = &rec
	if d.EndReason != Released && d.EndReason != Converted {
		const warning = "the last uses of this delegation are unknown, unless its node reports them later"
		ch.Audit[0].Reason = joinDetail(ch.Audit[0].Reason, warning)
	}
	return ch
}

// resolveDelegatedEpoch returns the epoch of the delegation that has e in its block, or else e.
func (c Case) resolveDelegatedEpoch(e epoch.Epoch) epoch.Epoch {
	for _, l := range c.Leases {
		if l.Delegates(e) {
			return l.Epoch
		}
	}
	return e
}

// Use is one grant that a node has made under a delegation.
type Use struct {
	Scope   scope.Scope   `json:"scope"`
	Lease   string        `json:"lease"` // ULID, with the time of the grant by the node's clock
	Epoch   epoch.Epoch   `json:"epoch"`
	Holder  Holder        `json:"holder"`
	Held    time.Duration `json:"held"`
	Origin  Origin        `json:"origin,omitzero"`   // only for Convert
	Lineage string        `json:"lineage,omitempty"` // the same
}

// MaxReportedUses bounds the uses in one report.
const MaxReportedUses = 256

// Convert replaces the delegation that r names with an ordinary lease for its running use, which keeps its
// id and epoch. The response is Claimed, also to a retry.
func Convert(f Facts, p Policy, c Case, r Ref, u Use) (Change, Answer) {
	if refused := f.CheckSession(c.Sessions[r.Session], r.Session, r.Nonce); refused != nil {
		return Change{}, *refused
	}
	ch := f.Settle(p, c)
	c = c.Apply(ch)
	s := c.Sessions[r.Session]
	if l, ok := c.findLease(Ref{Session: s.ID, Lease: u.Lease, Epoch: u.Epoch}); ok {
		return ch, Answer{Code: Claimed, Lease: &l, Epoch: l.Epoch, Version: s.Version(f.Generation)}
	}
	d, ok := c.findLease(r)
	switch {
	case !ok || d.State != Live:
		return ch, lostAnswer(c, r)
	case !d.Delegates(u.Epoch):
		return ch, newRejection(InvalidRequest, fmt.Sprintf("epoch %d: must be one that lease %s delegates", u.Epoch, d.ID))
	case f.Switchover || f.Forgotten() > 0 || !f.Serves(d.Scope): // as in Claim: a failover could lose the new lease
		return ch, Answer{Code: Busy, Detail: "nothing is converted while nothing is granted"}
	}
	l := d
	l.ID, l.Epoch = u.Lease, u.Epoch
	l.Holder, l.Origin = u.Holder, u.Origin
	l.Lineage = u.Lineage
	l.clearMarks() // the marks belong to the delegation, not to this use
	delegatedFor := f.Now.Sub(d.AcquiredAt)
	held := max(min(u.Held, delegatedFor), 0) // no use is older than its delegation
	l.AcquiredAt = f.Stamp().Add(-held.Truncate(time.Microsecond))
	how := endDetails{by: "node " + s.Node, detail: "to lease " + l.ID + " of " + l.Holder.String(), accounted: true, clean: true}
	ended := f.endLease(p, c, d, s, Converted, how)
	ended.Leases = append(ended.Leases, l)
	return ch.merge(ended), Answer{Code: Claimed, Lease: &l, Epoch: l.Epoch, Version: ended.Sessions[0].Version(f.Generation)}
}

// isConvertedUse reports whether the new lease l continues a use of a live delegation of c.
func (c Case) isConvertedUse(l Lease) bool {
	return slices.ContainsFunc(c.Leases, func(d Lease) bool {
		return d.State == Live && d.Session == l.Session && d.Delegates(l.Epoch)
	})
}
