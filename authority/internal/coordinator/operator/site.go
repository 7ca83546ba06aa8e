package operator

import (
	"context"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/lease"
)

// SiteState is what its domain means for a scope. Without sites it is zero.
type SiteState struct {
	Domain    domain.Pattern
	Elsewhere string // names the other site that owns it
	Waits     string // why this site grants nothing for now
	Handover  string // the site that gets it
	Unseen    bool   // a takeover has closed it, and no record says so
	MovedAt   time.Time
}

// isWorthReporting reports whether there is something to report even of a scope that was never used here.
func (s SiteState) isWorthReporting() bool { return s.Unseen || s.Waits != "" || s.Handover != "" }

// readSiteState takes a record of Core.Scope. It reads the store only for a scope of a domain that
// has not been opened since its takeover.
func (c *Coordinator) readSiteState(ctx context.Context, rec lease.Record) (SiteState, error) {
	f := c.core.Facts(c.StoreNow())
	d := f.Domains.Of(rec.Scope.String())
	if d == nil {
		return SiteState{}, nil
	}
	s := SiteState{Domain: d.Pattern, MovedAt: d.Last.At}
	if other := f.Elsewhere(rec.Scope); other != nil {
		s.Elsewhere = other.Detail
		return s, nil
	}
	s.Waits, s.Handover = f.Domains.Waits(*d), d.Handover.To
	seen := f.Seen(c.cfg.Policies.Find(rec.Scope).Policy, lease.Record{Scope: rec.Scope, Epoch: rec.Epoch, State: lease.Open})
	if seen.State == lease.Open {
		return s, nil
	}
	stored, err := c.cfg.Store.Scope(ctx, rec.Scope)
	s.Unseen = stored.Record.State == lease.Open || stored.Record.State == "" // else its row has a cause of its own
	return s, err
}

// adviseSiteState says why the site grants nothing in the domain of the scope.
func adviseSiteState(x Explanation) []string {
	switch s := x.Site; {
	case s.Elsewhere != "":
		return []string{s.Elsewhere + ": ask there. This site only ends the leases that it still has."}
	case s.Waits != "":
		return []string{fmt.Sprintf("No new lease is granted for now: %s. See: forgeyard domains '%s'", s.Waits, s.Domain)}
	case s.Handover != "":
		return []string{fmt.Sprintf("%s is being handed over to site %s: holders finish, and new requests must ask there afterwards. See: forgeyard domains '%s'", s.Domain, s.Handover, s.Domain)}
	}
	return nil
}

// adviseAfterTakeover is for a scope that a takeover has closed.
func adviseAfterTakeover(x Explanation) []string {
	out := []string{describeBlock(x), adviseReopen(x, "Check the provider, and set the freezes of the other site again")}
	if !x.MayReopen {
		return out
	}
	return append(out, fmt.Sprintf("An administrator who has checked the whole domain can open it at once: forgeyard domains open '%s' --seen \"<what you checked>\"", x.Site.Domain))
}

// checkPatternOwnedHere refuses the name of a freeze or drain that lies wholly in the domains of
// other sites. What this site still has of it is not the one that counts.
func (c *Coordinator) checkPatternOwnedHere(pattern string) error {
	refused, _ := c.core.Facts(c.StoreNow()).Foreign(pattern)
	return coordinator.SiteError(refused)
}
