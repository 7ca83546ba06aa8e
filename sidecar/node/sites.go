package node

import (
	"errors"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// SiteWaitsError is the word of an authority that it serves no node until it knows what its site owns.
type SiteWaitsError struct {
	Why string // for people
}

// Error implements error.
func (e *SiteWaitsError) Error() string { return e.Why }

// siteWaits returns the reason in a *SiteWaitsError, and else nothing.
func siteWaits(err error) string {
	if waits, ok := errors.AsType[*SiteWaitsError](err); ok {
		return waits.Why
	}
	return ""
}

// heardOfSite notes why the site waits, or with an empty text that it does not say so any more. It
// changes what people are told, and no decision.
func (n *session) heardOfSite(why string) {
	if why == n.waits {
		return
	}
	if n.waits = why; why != "" && (n.trust.Doubt == ownership.AuthorityUnreachable || n.trust.Doubt == ownership.SiteWaits) {
		next := n.trust.Trust
		next.Doubt, next.Detail = ownership.SiteWaits, why
		n.trust.set(next)
	}
}

// doubt says why the session was not confirmed in time.
func (n *session) doubt() (ownership.Reason, string) {
	if n.waits != "" {
		return ownership.SiteWaits, n.waits
	}
	return n.now.doubt()
}

// ofDomain reports whether a request waits for its domain, and not for a holder.
func ofDomain(p *ownership.Place) bool {
	return p != nil && (p.ParkedFor == lease.SiteWaits || p.ParkedFor == lease.Handover)
}

// elsewhere ends a request for a scope of another site.
func (n *requests) elsewhere(r *request, site, detail string) {
	for _, h := range r.holds {
		h.term.Site = site
	}
	n.refuse(r, ownership.OtherSite, detail, nil)
}
