package sites

import (
	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Notice is what every page says about the site.
type Notice struct {
	Site   string   // the configured name; empty: this authority is no site
	Serial uint64   // changes with the domains
	Waits  string   // why this replica serves no node; empty: it does
	Closed []Domain // of this site: they wait for an answer, for a pause or for an operator
}

// Notice uses what the replica has read last, without I/O. It is empty for a user who may not read.
func (s *Service) Notice(p access.Person) Notice {
	if p.May(access.Read) != nil {
		return Notice{}
	}
	r := s.cache.Last()
	out := Notice{Site: s.cfg.Name, Serial: r.State.Serial, Waits: s.notServingReason(p)}
	for _, row := range r.State.Rows {
		waitsForAnswer := !row.Serves(row.Site)
		waitsForOperator := row.Unseen != 0 || row.UnseenKeys
		closed := waitsForAnswer || row.Pause.For > 0 || waitsForOperator
		if row.Site == r.State.Site && closed && maySeeDomain(p, row.Pattern) {
			out.Closed = append(out.Closed, s.describeDomain(r, row))
		}
	}
	return out
}

// Covering returns the domain of a scope as the replica has read it last, without I/O. It is nil
// without other sites, and for a user who may not read the scope.
func (s *Service) Covering(p access.Person, sc scope.Scope) *Domain {
	r := s.cache.Last()
	if !r.State.InUse() || !p.Reads(sc) {
		return nil
	}
	return new(s.describeDomain(r, r.State.Covering(domain.Pattern(sc.String()))))
}

// maySeeDomain reports whether a user with read access may see a domain. Other tenants' domains stay hidden (I10).
func maySeeDomain(p access.Person, d domain.Pattern) bool {
	return d == domain.Rest || p.MayOnPart(access.Read, string(d))
}

// notServingReason says why this replica serves no node, or nothing. The exact reason names a domain, which
// can belong to another tenant.
func (s *Service) notServingReason(p access.Person) string {
	err := s.replica.Engine.CheckRenewalsAllowed()
	switch {
	case err == nil:
		return ""
	case p.MayOn(access.Read, access.AllTenants) != nil:
		return domaincache.ErrWaits.Error()
	}
	return err.Error()
}
