package authority

import (
	"context"
	"fmt"
	"net"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/admin/savedmarker"
	"github.com/forgeyard/concurrency/authority/internal/admin/setup"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/authority/internal/sites/transport"
	"github.com/forgeyard/concurrency/shared/guard/signed"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

const (
	minDownFor = 2 * domain.InFor

	// nodesWait is the longest that sidecars stay in the queue of their listener after a start.
	nodesWait = domain.AnswerIn + 2*time.Second
	// responsesWait is the longest that they stay there for a site that renews already, and only waits
	// for the first responses of the others (S14).
	responsesWait     = time.Second
	nodesPollInterval = 20 * time.Millisecond
)

// SiteConfig makes the authority one of several sites. It is the same for all replicas.
type SiteConfig struct {
	Name    string        `config:"name"`     // name of this site. Without it, the authority is not a site
	KeyFile string        `config:"key_file"` // private key of this site, from `forgeyard-authority site-key`
	DownFor time.Duration `config:"down_for"` // how long another site must have been down before a takeover, at least 10s
	CAFile  string        `config:"ca_file"`  // PEM file with more CAs that verify other sites
}

func (c SiteConfig) validate(p *conffile.Problems) {
	if c.Name == "" {
		if c.KeyFile != "" || c.CAFile != "" {
			p.Addf("site.name", "\"\": must name this site, because site.key_file or site.ca_file is set")
		}
		return
	}
	if domain.CheckName(c.Name) != nil {
		p.Addf("site.name", "%q: must be 1 to 63 of a-z, 0-9 and -, and not begin with -", c.Name)
	}
	checkAtLeast(p, "site.down_for", c.DownFor, minDownFor)
	if c.KeyFile == "" {
		p.Addf("site.key_file", "\"\": must name the key of this site; `forgeyard-authority site-key FILE` makes one")
	} else if _, err := c.loadSigner(); err != nil {
		p.Addf("site.key_file", "%q: %v", c.KeyFile, err)
	}
	if c.CAFile != "" {
		if _, err := identity.LoadCertificates(c.CAFile); err != nil {
			p.Addf("site.ca_file", "%q: %v", c.CAFile, err)
		}
	}
}

func (c SiteConfig) loadSigner() (signed.Signer, error) {
	signer, err := setup.ReadSiteKey(c.KeyFile)
	if err == nil {
		_, err = transport.New(transport.Config{Signer: signer})
	}
	return signer, err
}

// site is the part of a replica that deals with other sites. It exists also without a name.
type site struct {
	service *sites.Service
	link    *transport.Link
}

func (a *Authority) newSite(core *coordinator.Core) (site, error) {
	link, err := a.newSiteTransport()
	if err != nil {
		return site{}, fmt.Errorf("site: %w", err)
	}
	return site{
		link: link,
		service: sites.New(core, sites.Config{
			Name:        a.cfg.Site.Name,
			Credentials: link.Credentials(),
			Link:        link,
			Reach:       link.Reach,
			Live:        a.cfg.Timing.Live(),
			DownFor:     a.cfg.Site.DownFor,
		}),
	}, nil
}

func (a *Authority) newSiteTransport() (_ *transport.Link, err error) {
	c, cfg := a.cfg.Site, transport.Config{Clock: a.clock}
	if c.Name == "" {
		return transport.New(cfg)
	}
	if cfg.Signer, err = c.loadSigner(); err != nil {
		return nil, err
	}
	if cfg.CA, err = identity.LoadCertificates(a.cfg.TLS.CA); err != nil {
		return nil, err
	}
	if c.CAFile != "" {
		if cfg.Roots, err = identity.LoadCertificates(c.CAFile); err != nil {
			return nil, err
		}
	}
	return transport.New(cfg)
}

// domainRestoreMarker lies beside the restore marker of the store.
func (s StoreConfig) domainRestoreMarker(authorityID string) domaincache.RestoreMarker {
	return domaincache.File{Path: s.restoreMarkerPath() + ".sites", Authority: authorityID}
}

// restrictionMarker lies beside the restore marker of the store.
func (s StoreConfig) restrictionMarker(authorityID string) engine.RestrictionMarker {
	return &engine.RestrictionFile{Path: s.restoreMarkerPath() + savedmarker.RestrictionsSuffix, Authority: authorityID}
}

// startSite refuses the database of another site. It attends once, so that the only replica is in
// when it begins to serve.
func (a *Authority) startSite(ctx context.Context, s *sites.Service) error {
	if err := s.Check(ctx); err != nil || a.cfg.Site.Name == "" {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, domain.InFor)
	defer cancel()
	if err := s.Attend(ctx); err != nil {
		a.log.Info("the site does not know yet whether it was down", zap.Error(err))
	}
	return nil
}

// serveNodes begins to accept when the replica renews. A sidecar that waits in the queue of the
// listener proceeds at once, whereas one that is refused backs off.
func (a *Authority) serveNodes(ctx context.Context, p components, l net.Listener) error {
	began, poll := a.clock.Boot(), a.clock.NewTimer(nodesPollInterval)
	defer poll.Stop()
	for shouldDelayNodes(p.engine, a.clock.Boot().Sub(began)) {
		select {
		case <-ctx.Done():
			return nil
		case <-poll.C():
			poll.Reset(nodesPollInterval)
		}
	}
	return p.servers.nodes.Serve(l)
}

func shouldDelayNodes(e *engine.Engine, waited time.Duration) bool {
	if e.CheckRenewalsAllowed() != nil {
		return waited < nodesWait
	}
	m := e.Domains().Map()
	return m != nil && m.Unheard != "" && waited < responsesWait
}
