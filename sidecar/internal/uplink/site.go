package uplink

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// protocolOfSites is the first version in which an authority compares the site of a registration. In
// version 1 the authority of another site would open a session and read the receipts.
const protocolOfSites = 2

// protocolRange returns the versions that this sidecar offers.
func (u *Uplink) protocolRange() (least, most uint32) {
	if u.cfg.Site != "" {
		return protocolOfSites, protocolMax
	}
	return protocolMin, protocolMax
}

// Site returns the only site that this sidecar works with, or else the one that the authority named last.
func (u *Uplink) Site() string {
	if u.cfg.Site != "" {
		return u.cfg.Site
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.site
}

func (u *Uplink) setSite(site string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.site = site
}

// reportWrongSite calls Config.WrongSite, and returns the error of a connection to another site.
func (u *Uplink) reportWrongSite(c *conn, found, detail string) error {
	if u.cfg.WrongSite != nil {
		u.cfg.WrongSite(found)
	}
	return &registrationRefusedError{lease.Answer{Code: lease.Rejected, Reason: lease.WrongSite, Detail: fmt.Sprintf("at %s: %s", c.addr, detail)}}
}

// maxFastRetries short pauses last about as long as a session. After them no lease is left to save.
const maxFastRetries = 40

// fastRetries counts the pauses that were shortened.
type fastRetries int

// shortenIfSiteWaits cuts the pause after a site has said that it serves no node yet. That usually
// passes within seconds, and holds become uncertain meanwhile.
func (h *fastRetries) shortenIfSiteWaits(err error, pause, longest time.Duration) time.Duration {
	if _, waits := errors.AsType[*node.SiteWaitsError](err); !waits || *h >= maxFastRetries {
		return pause
	}
	*h++
	least := max(longest/12, time.Millisecond)
	return min(pause, least+rand.N(least))
}
