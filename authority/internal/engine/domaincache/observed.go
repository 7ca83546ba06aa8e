package domaincache

import (
	"maps"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// TieKept is how long a replica reports a tie: two sites have claimed one domain with the same generation.
const TieKept = time.Hour

// observed is what the cache keeps for metrics, health checks and pages. No grant depends on it.
type observed struct {
	last      store.SiteRecords
	readAt    boottime.Instant
	markerErr error
	ties      map[domain.Pattern]boottime.Instant
}

// Last returns the records of the last read, without I/O. It adds the time since that read to their field Now.
func (c *Cache) Last() Records {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := Records{SiteRecords: c.observed.last}
	r.Now = r.Now.Add(c.clock.Boot().Sub(c.observed.readAt))
	return r
}

// MarkerErr returns why the last write of the restore marker has failed, or nil.
func (c *Cache) MarkerErr() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.observed.markerErr
}

func (c *Cache) recordSaveResult(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.observed.markerErr = err
}

// RecordTie records that two sites have claimed a domain with one generation (S12). The state does not
// show it, because the site that keeps the domain changes nothing.
func (c *Cache) RecordTie(p domain.Pattern) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.observed.ties == nil {
		c.observed.ties = map[domain.Pattern]boottime.Instant{}
	}
	c.observed.ties[p] = c.clock.Boot()
}

// Ties returns the ages of the ties within TieKept.
func (c *Cache) Ties() map[domain.Pattern]time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.clock.Boot()
	ages := map[domain.Pattern]time.Duration{}
	maps.DeleteFunc(c.observed.ties, func(_ domain.Pattern, at boottime.Instant) bool { return now.Sub(at) > TieKept })
	for p, at := range c.observed.ties {
		ages[p] = now.Sub(at)
	}
	return ages
}
