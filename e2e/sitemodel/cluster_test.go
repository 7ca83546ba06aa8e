package sitemodel_test

import (
	"context"
	"errors"
	"iter"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

const (
	shared       = "acme/*" // the domain of every transcript
	freeScope    = "acme/custom:x"
	closingScope = "acme/environment:prod"
	eastMaxTTL   = 3 * time.Minute
	westMaxTTL   = time.Minute
	saidToBeDown = time.Minute
	firstReplica = "one"
)

// cluster is two real authorities, the link between them, their nodes and the judge.
type cluster struct {
	t        *testing.T
	ctx      context.Context
	elapsed  time.Duration
	sites    []*site
	cut      bool
	messages map[string]inmemory.Message
	nodes    []*node
	base     epoch.Generation // transcripts count generations from here
	judge    judge
}

type site struct {
	name     string
	clock    *clocktest.Manual
	db       *inmemory.Database
	away     bool // the database
	replicas []*replica
	backup   backup
}

type backup struct {
	db    memory.Snapshot
	files files
}

// files are what a replica keeps on its own disk.
type files struct {
	restoreMarker memory.Outside
	domains       inmemory.DomainMarker
}

type replica struct {
	*inmemory.Replica // nil: it is down
	name              string
	site              *site
	maxTTL            time.Duration
	files             files

	frozen    bool // it does only what the transcript says
	failWrite bool // its next change of the domains
	hold      func(struct{}) bool
	arrive    func()
}

// newCluster returns east and west, which know each other. East owns everything, without a standby.
func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, ctx: t.Context(), messages: map[string]inmemory.Message{}}
	for _, name := range []string{"east", "west"} {
		s := &site{name: name, clock: clocktest.New(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))}
		s.db = inmemory.NewDatabase(inmemory.DatabaseConfig{Now: s.clock.Now})
		c.sites = append(c.sites, s)
		c.startReplica(s.findOrAddReplica(firstReplica))
	}
	east, west := c.sites[0].replicas[0], c.sites[1].replicas[0]
	c.registerSite("west", east.Sites.AddSite)
	c.registerSite("east", west.Sites.JoinSite)
	c.advanceTime(2 * time.Second)
	c.base = east.History().Generation
	return c
}

// findOrAddReplica finds one, or adds one that is down.
func (s *site) findOrAddReplica(name string) *replica {
	for _, r := range s.replicas {
		if r.name == name {
			return r
		}
	}
	r := &replica{name: name, site: s, maxTTL: map[string]time.Duration{"east": eastMaxTTL, "west": westMaxTTL}[s.name]}
	s.replicas = append(s.replicas, r)
	return r
}

func (c *cluster) findSite(name string) *site {
	for _, s := range c.sites {
		if s.name == name {
			return s
		}
	}
	return nil
}

func admin() inmemory.Operator { return inmemory.Admin("admin") }

func (c *cluster) registerSite(other string, call func(context.Context, inmemory.Operator, inmemory.Introduction) (inmemory.Met, error)) {
	in := inmemory.Introduction{Name: other, Address: "https://" + other}
	met, err := call(c.ctx, admin(), in)
	require.NoError(c.t, err)
	in.Code = met.Code
	_, err = call(c.ctx, admin(), in)
	require.NoError(c.t, err)
}

func (c *cluster) startReplica(r *replica) {
	timing, rules := inmemory.DefaultTiming(), policy.DefaultConfig()
	timing.MaxTTL = r.maxTTL
	rules.Rules = []policy.Rule{{Match: shared, MaxTTL: r.maxTTL}, {Match: freeScope, OnUncleanEnd: lease.FreeAfter}}
	var err error
	r.Replica, err = inmemory.New(inmemory.Config{
		Database: r.site.db,
		Clock:    r.site.clock,
		Timing:   timing,
		Policy:   rules,
		Hook:     r.onDatabaseStep,
		Site:     r.site.name,
		Link:     c,
		Outside:  &r.files.restoreMarker,
		Domains:  &r.files.domains,
	})
	require.NoError(c.t, err)
	require.NoError(c.t, r.Start(c.ctx))
	require.NoError(c.t, r.Sites.Attend(c.ctx))
}

func (r *replica) stop() {
	if r.Replica != nil {
		r.Kill()
	}
	r.Replica = nil
}

var (
	errAway   = errors.New("the database does not answer")
	errNoLink = errors.New("no link")
)

func (r *replica) onDatabaseStep(p memory.Point) error {
	switch {
	case p.Step != memory.StepBegin:
	case r.site.away:
		return errAway
	case r.failWrite && p.Call == "SaveSites":
		r.failWrite = false
		return errAway
	case r.hold != nil && p.Call == "Attend":
		r.hold(struct{}{})
	}
	return nil
}

// sendRenewal lets Attend run until its renewal has left for the database.
func (r *replica) sendRenewal(ctx context.Context) {
	next, finish := iter.Pull(func(yield func(struct{}) bool) {
		r.hold = yield
		_ = r.Sites.Attend(ctx) // the transcript shows what came of it
	})
	next()
	r.hold, r.arrive = nil, finish
}

// findServingReplica returns a replica that takes calls, or nil.
func (s *site) findServingReplica() *replica {
	for _, r := range s.replicas {
		if r.Replica != nil && !r.frozen {
			return r
		}
	}
	return nil
}

func (c *cluster) dialSite(address string) (*replica, error) {
	if r := c.findSite(strings.TrimPrefix(address, "https://")).findServingReplica(); r != nil && !c.cut {
		return r, nil
	}
	return nil, errNoLink
}

func (c *cluster) Hello(ctx context.Context, address string) (domain.Card, error) {
	r, err := c.dialSite(address)
	if err != nil {
		return domain.Card{}, err
	}
	return r.Sites.Hello(ctx)
}

func (c *cluster) Ask(ctx context.Context, to domain.Peer, q inmemory.Message) (inmemory.Message, error) {
	r, err := c.dialSite(to.Address)
	if err != nil {
		return inmemory.Message{}, err
	}
	return r.Sites.Answer(ctx, q)
}

// advanceTime lets time pass, with the periodic work of the replicas and the heartbeats of the nodes.
func (c *cluster) advanceTime(d time.Duration) {
	for ; d > 0; d -= domain.AttendEvery {
		c.elapsed += domain.AttendEvery
		for _, s := range c.sites {
			s.clock.Advance(domain.AttendEvery)
		}
		for _, s := range c.sites {
			for _, r := range s.replicas {
				if r.Replica != nil && !r.frozen {
					r.runPeriodicWork(c.ctx)
				}
			}
		}
		for _, n := range c.nodes {
			c.sendHeartbeat(n)
		}
		c.judge.checkGates(c)
	}
}

// runPeriodicWork is that of a running authority, which only logs what fails.
func (r *replica) runPeriodicWork(ctx context.Context) {
	r.Sweep(ctx)
	_ = r.Sites.Attend(ctx)
	for _, other := range r.Sites.Peers() {
		r.Sites.Talk(ctx, other)
	}
	_ = r.Sites.Tend(ctx)
}
