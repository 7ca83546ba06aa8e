package inmemory

import (
	"errors"

	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// The API for sites and domains.
// Call Attend, Tend and Talk of Sites as their comments say.
type (
	Sites           = sites.Service
	Link            = sites.Link
	Message         = sites.Message
	Introduction    = sites.Introduction
	Met             = sites.Met
	DomainRequest   = sites.DomainRequest
	HandoverRequest = sites.HandoverRequest
	TakeOver        = sites.TakeOver
	Opening         = sites.Opening
	Domain          = sites.Domain
)

// SiteWaits reports whether err is that of a replica which serves no node until its site knows what it owns.
func SiteWaits(err error) bool { return errors.Is(err, domaincache.ErrWaits) }

// DomainMarker is the restore marker of the domains. The zero value is a missing file.
type DomainMarker struct{ state domain.State }

// Load returns the state that was saved last.
func (m *DomainMarker) Load() (domain.State, error) { return m.state, nil }

// Save replaces the state.
func (m *DomainMarker) Save(s domain.State) error {
	m.state = s
	return nil
}

// Serves reports whether the replica takes the scopes of a pattern for those of its site, and would
// decide about them now. It does not call the database.
func (r *Replica) Serves(p domain.Pattern) bool {
	cache := r.engine.Domains()
	m := cache.Map()
	return m != nil && m.Unheard == "" && m.Covering(p).Serves(m.Site) && cache.Presence().In(r.cfg.Clock.Boot()) && !cache.Stale(r.History().Generation)
}
