package sitemodel_test

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

const nonce = "nonce"

// node has a session with the longest ttl of its replica, and at most one lease. Like a sidecar it acts
// for as long as its last renewal lasts, and stops when it sees that the lease ends.
type node struct {
	name    string
	site    *site
	session string
	lease   *lease.Lease
	until   time.Duration // its gate is open
	cutOff  bool
	done    bool // it has given the lease back
}

func (n *node) caller() inmemory.Caller {
	return inmemory.Caller{Node: n.name, Tenants: []string{"acme"}}
}

func (n *node) request(r *replica) inmemory.Request {
	return inmemory.Request{CommandID: r.NewID(), Session: n.session, Nonce: nonce}
}

func (n *node) ref(r *replica) inmemory.Ref {
	return inmemory.Ref{Request: n.request(r), Scope: n.lease.Scope.String(), Lease: n.lease.ID, Epoch: n.lease.Epoch}
}

func checkCode(a lease.Answer, err error, want lease.Code) error {
	if err == nil && a.Code != want {
		return fmt.Errorf("%s: %s", cmp.Or(string(a.Reason), string(a.Code)), a.Detail)
	}
	return err
}

// grantToNewNode lets a new node register, ask for a scope and claim it.
func (c *cluster) grantToNewNode(r *replica, name, scope string) (string, error) {
	n := &node{name: name, site: r.site}
	a, _, err := r.Nodes.Register(c.ctx, n.caller(), inmemory.Registration{CommandID: r.NewID(), Nonce: nonce, BootID: "boot", TTL: r.maxTTL})
	if err != nil || a.Session == nil {
		return "", checkCode(a, err, "")
	}
	n.session = a.Session.ID
	a, _, err = r.Nodes.Acquire(c.ctx, n.caller(), inmemory.Acquisition{
		Request:       n.request(r),
		ID:            r.NewID(),
		Holder:        lease.Holder{Kind: lease.HolderRun, ID: name},
		ScopeRequests: []inmemory.ScopeRequest{{Scope: scope, Lease: r.NewID()}},
	})
	if err := checkCode(a, err, lease.Acquired); err != nil {
		return "", err
	}
	n.lease = a.Lease
	a, _, err = r.Nodes.Claim(c.ctx, n.caller(), n.ref(r))
	if err := checkCode(a, err, lease.Claimed); err != nil {
		return "", err
	}
	n.until, c.nodes = c.elapsed+a.Remaining, append(c.nodes, n)
	c.judge.checkGrant(c, n)
	return fmt.Sprintf("%s holds it with epoch %s", name, c.formatEpoch(n.lease.Epoch)), nil
}

// formatEpoch writes an epoch as its generation and its counter.
func (c *cluster) formatEpoch(e epoch.Epoch) string {
	return fmt.Sprintf("%d.%d", e.Generation()-c.base, e.Counter())
}

func (c *cluster) sendHeartbeat(n *node) {
	r := n.site.findServingReplica()
	if r == nil || n.cutOff || n.until <= c.elapsed {
		return
	}
	a, _, err := r.Nodes.Heartbeat(c.ctx, n.caller(), lease.Beat{Session: n.session, Nonce: nonce}, 0)
	if err != nil {
		return
	}
	set, err := r.Nodes.FetchSet(c.ctx, n.caller(), n.session, nonce, nil)
	switch {
	case err != nil:
	case a.Code == lease.Renewed && slices.ContainsFunc(set.Leases, func(l lease.Lease) bool { return l.ID == n.lease.ID && l.State == lease.Live }):
		n.until = c.elapsed + a.Remaining
	default:
		n.until = 0
	}
}

func (c *cluster) releaseLease(n *node) error {
	n.until, n.done = 0, true
	r := n.site.findServingReplica()
	_, _, err := r.Nodes.Release(c.ctx, n.caller(), n.ref(r), inmemory.Ending{Why: lease.Released})
	return err
}

// judge knows the promises, and nothing of the rules.
type judge struct {
	broken string // the first one

	falseTakeover bool // then two sites may grant, and guards must refuse the old one
	taker         *site
	taken         epoch.Generation
	opened        bool // an operator has opened the domain
}

func (j *judge) recordViolation(format string, args ...any) {
	j.broken = cmp.Or(j.broken, fmt.Sprintf(format, args...))
}

// checkGates wants at most one open gate. A transcript uses one scope.
func (j *judge) checkGates(c *cluster) {
	acting := slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n.until <= c.elapsed })
	if len(acting) > 1 && !j.falseTakeover {
		j.recordViolation("two owners: %s at %s and %s at %s", acting[0].name, acting[0].site.name, acting[1].name, acting[1].site.name)
	}
}

func (j *judge) checkGrant(c *cluster, n *node) {
	j.checkGates(c)
	e := n.lease.Epoch
	if j.falseTakeover && j.taker != nil && n.site != j.taker {
		if e.Generation() >= j.taken {
			j.recordViolation("the old site wins: epoch %s after a take-over with generation %d", c.formatEpoch(e), j.taken-c.base)
		}
		return
	}
	for _, before := range c.nodes[:len(c.nodes)-1] {
		if e <= before.lease.Epoch {
			j.recordViolation("an epoch does not rise: %s after %s", c.formatEpoch(e), c.formatEpoch(before.lease.Epoch))
		}
		if n.lease.Scope.String() == closingScope && !before.done && !j.opened {
			j.recordViolation("nobody has looked at what %s left in %s", before.name, closingScope)
		}
	}
}
