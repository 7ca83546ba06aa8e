package domaincache

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

var (
	// ErrOutdated says that a transaction and the cache have different versions of the domains.
	ErrOutdated = errors.New("the domains have changed")
	// ErrWaits says that the replica serves no node for now. Nothing was done.
	ErrWaits = errors.New("the site waits")
)

// RestoreMarker keeps a state outside the database, so that a replica can detect a restore after
// its own restart.
type RestoreMarker interface {
	// Load returns the zero State if there is none.
	Load() (domain.State, error)
	Save(domain.State) error
}

// Cache is safe for concurrent use.
type Cache struct {
	store  store.Sites
	clock  clock.Clock
	marker RestoreMarker
	log    *zap.Logger

	// saving is held while the marker is written.
	saving sync.Mutex

	mu sync.Mutex
	// reads counts the reads that have begun.
	reads uint64
	// installed is the number of the read whose result is in force.
	installed uint64
	// concurrentUpTo is the number of the last read that has overlapped with the installed one.
	concurrentUpTo uint64
	serial         uint64
	version        string
	domains        *domain.Map
	// behind is true if the store has an older state than this replica has seen.
	behind     bool
	newestSeen domain.State
	presence   domain.Presence
	observed   observed
}

// New returns a cache of no domains. marker may be nil. One that cannot be read counts as empty.
func New(s store.Sites, c clock.Clock, marker RestoreMarker, log *zap.Logger) *Cache {
	cache := &Cache{store: s, clock: c, marker: marker, log: log}
	if marker != nil {
		state, err := marker.Load()
		if err != nil {
			log.Warn("cannot use the restore marker file of the domains", zap.Error(err))
			return cache
		}
		cache.newestSeen = state
		cache.behind = state.InUse()
	}
	return cache
}

// Records are the stored sites, with what the replica had seen before it read them.
type Records struct {
	store.SiteRecords
	NewestSeen domain.State
}

// Behind reports whether the store has lost a change of the domains.
func (r Records) Behind() bool { return r.State.Lacks(r.NewestSeen, r.Pausing) }

// Stale reports whether the site has to rejoin the others before anything is decided on the state.
func (r Records) Stale() bool {
	return r.Behind() || (r.State.InUse() && r.State.Generation != r.Generation)
}

// Read reads the store, and caches the result.
func (c *Cache) Read(ctx context.Context) (Records, error) {
	c.mu.Lock()
	c.reads++
	number := c.reads
	r := Records{NewestSeen: c.newestSeen}
	c.mu.Unlock()
	var err error
	r.SiteRecords, err = c.store.ReadSites(ctx)
	if err != nil {
		return Records{}, fmt.Errorf("read sites: %w", err)
	}
	if !r.Stale() {
		c.RecordSeen(r.State)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	// A read that began later can still have reached the store earlier.
	overtaken := number <= c.concurrentUpTo && r.State.Serial < c.serial && !r.Behind()
	if number > c.installed && !overtaken {
		c.concurrentUpTo = c.reads
		c.serial = r.State.Serial
		c.observed.last, c.observed.readAt = r.SiteRecords, c.clock.Boot()
		c.installed = number
		c.behind = r.Behind()
		if c.version != r.Domains {
			c.version, c.domains = r.Domains, r.State.Index()
		}
	}
	return r, nil
}

// RefreshIfChanged reads the store unless the cache has this version.
func (c *Cache) RefreshIfChanged(ctx context.Context, version string) error {
	c.mu.Lock()
	same := c.version == version && !c.behind
	c.mu.Unlock()
	if same {
		return nil
	}
	_, err := c.Read(ctx)
	return err
}

// RecordSeen keeps a stored state, unless it has a newer one. When it returns, the restore marker has it too.
// A write that has failed is tried again, because the next change may be months away.
func (c *Cache) RecordSeen(s domain.State) {
	c.saving.Lock()
	defer c.saving.Unlock()
	c.mu.Lock()
	newer := s.Serial > c.newestSeen.Serial
	if newer {
		c.newestSeen = s
	}
	newest := c.newestSeen
	failed := c.observed.markerErr != nil
	c.mu.Unlock()
	if (newer || failed) && c.marker != nil {
		err := c.marker.Save(newest)
		c.recordSaveResult(err)
		if err != nil && !failed {
			c.log.Warn("cannot use the restore marker file of the domains", zap.Error(err))
		}
	}
}

// Map returns the domains as they were read last; nil: there are none.
func (c *Cache) Map() *domain.Map {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.domains
}

// For returns the domains of a transaction, and whether the replica must grant nothing. It fails
// with ErrOutdated.
func (c *Cache) For(version string, g epoch.Generation) (m *domain.Map, out bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if version != c.version {
		return nil, false, ErrOutdated
	}
	return c.domains, c.mustNotGrantLocked(g), nil
}

func (c *Cache) mustNotGrantLocked(g epoch.Generation) bool {
	return c.isStaleLocked(g) || (c.domains != nil && !c.presence.In(c.clock.Boot()))
}

// Stale is Records.Stale for the state that was read last, under a generation of the authority.
func (c *Cache) Stale(g epoch.Generation) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.isStaleLocked(g)
}

func (c *Cache) isStaleLocked(g epoch.Generation) bool {
	return c.behind || (c.domains != nil && c.domains.Generation != g)
}

// CheckRenewalsAllowed fails with ErrWaits while the replica must extend nothing that a node holds
// (S3, S4). g is the generation of the authority. A check at any time after a request has arrived
// is enough, because a sidecar counts from its sending.
func (c *Cache) CheckRenewalsAllowed(g epoch.Generation) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := c.mustNotGrantLocked(g)
	switch {
	case out && c.presence.Unanswered(c.clock.Boot()):
		return fmt.Errorf("%w: this replica has had no response from its database for %s or more", ErrWaits, domain.InFor)
	case out:
		return fmt.Errorf("%w: this replica does not know yet whether its site was down", ErrWaits)
	case c.domains.RenewsNot() != "":
		return &HeldUpError{c.domains}
	}
	return nil
}

// HeldUpError is the ErrWaits of a site that one of its domains keeps from renewing. Its text names
// that domain.
type HeldUpError struct{ domains *domain.Map }

// Error implements error.
func (e *HeldUpError) Error() string { return ErrWaits.Error() + ": " + e.domains.RenewsNot() }

// Unwrap returns ErrWaits.
func (e *HeldUpError) Unwrap() error { return ErrWaits }

// Public is the text for a caller of any tenant.
func (e *HeldUpError) Public() string { return ErrWaits.Error() + ": " + e.domains.RenewsNotBriefly() }

// Presence returns whether the replica knows that its site was not down. Package domain calls that being in.
func (c *Cache) Presence() domain.Presence {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.presence
}

// SetPresence stores the presence. Call it after the cache has read the store, so that a replica which
// resumes serving knows what the site waits for.
func (c *Cache) SetPresence(p domain.Presence) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.presence = p
}
