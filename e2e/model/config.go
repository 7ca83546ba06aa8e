package model

import (
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
)

// The only scope, and its tenant.
const (
	tenant    = "acme"
	scopeName = tenant + "/custom:prod"
)

// maxNodes is the size of the largest world.
const maxNodes = 3

// Config shapes a world.
type Config struct {
	Nodes  []Node
	MaxTTL time.Duration
	Rule   policy.Rule // of the scope; its LockDelay is that of the authority too
	Off    Off

	// Live lets the authority grant without a claim where the policy allows that, and push grants.
	// Otherwise it behaves as one of the first release.
	Live bool
	// Recovers lets the replica replay what a failover has lost.
	Recovers bool
}

// Node shapes one machine.
type Node struct {
	Name   string // a second machine of one name is a twin
	Budget lease.Budget
	Drift  float64       // of its clocks: 0.04 is 4 % fast
	Wait   time.Duration // of its callers in the queue
	Grace  time.Duration // with one, its callers have a command, and pause it
	// HasControllers lets its callers name the kind controller. After a restore, the lease of any other interrupted
	// caller is stored again, which this model takes for a second grant of its epoch. The simulator judges that case.
	HasControllers bool
}

// Off names guards that the world defeats by lying to the product. A search must then fail.
type Off struct {
	Sets      bool // a set shows a draining lease as live (FC-90)
	Applied   bool // the response to a heartbeat hides that the set is newer (FC-91)
	Deltas    bool // a response that changed nothing says that it made its version (FC-90)
	SentAt    bool // a request seems sent when its response arrives (FC-22)
	LockFile  bool // all machines have the same lock file (FC-99)
	LockDelay bool // the authority names its lock delay, and does not wait for it
	Unclean   bool // the authority has a policy that frees a reconciling scope (I6)
	History   bool // every set has the same history token
}

// falsifyResponse changes a response on its way.
func (o Off) falsifyResponse(k Kind, a *response) {
	if o.Applied && k == Beat {
		a.reply.Answer.Version = lease.SetVersion{}
	}
	if o.Deltas && a.reply.Answer.Code == lease.AlreadyEnded {
		a.reply.Answer.Code = lease.Done
	}
	if o.History && k == Fetch {
		a.reply.Set.History = "same"
	}
	for i := range a.reply.Set.Leases {
		if l := &a.reply.Set.Leases[i]; o.Sets && l.State == lease.Draining {
			l.State = lease.Live
		}
	}
}

// enforcedRule returns the rule that the authority gets.
func (c *Config) enforcedRule() policy.Rule {
	r := c.Rule
	r.Match, r.Why = scopeName, "the scope of the search"
	if c.Off.Unclean {
		r.OnUncleanEnd = lease.FreeAfter
	}
	if c.Off.LockDelay {
		r.LockDelay = time.Millisecond
	}
	return r
}

// must is for errors that only a wrong Config can cause.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
