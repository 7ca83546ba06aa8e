package lease

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/scope"
)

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
	if refused := f.Speaks(c.Sessions[r.Session], r.Session, r.Nonce); refused != nil {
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
