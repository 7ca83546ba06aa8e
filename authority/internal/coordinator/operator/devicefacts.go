package operator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// maxNamedNodes bounds the nodes in the reason of a status.
const maxNamedNodes = 3

// deviceFacts is the part of a ScopeFacts that only a device of the inventory has.
type deviceFacts struct {
	entry            *inventory.Device
	queue            scope.Scope        // in which the requests for any device of its tenant wait
	labelQueue       []waitqueue.Waiter // those requests
	silentNodes      []string           // the nodes that it is limited to, if none of them is alive
	silentResetNodes []string           // the nodes that have its hook, if none of them is alive

	hasFormerLabels bool
	alias           *inventory.Alias // a former name that keeps it from jobs
	aliasLeases     []lease.Lease
	setAsideFor     string // the id of a request for several devices
	setAsideJob     string // the name of its holder

	// isResetUnderLease is true if its job has finished, and its node runs the hook before the release. Only the
	// sidecar knows that: see addResetsUnderLeases.
	isResetUnderLease bool
}

// describeSilentResetNodes returns a further clause if no node can run the hook now, or else "".
func (d *deviceFacts) describeSilentResetNodes() string {
	if len(d.silentResetNodes) == 0 {
		return ""
	}
	return "; no node with its hook is alive: " + safetext.JoinFirst(d.silentResetNodes, maxNamedNodes, ", ")
}

// addDeviceFacts completes those of the scopes that the inventory lists.
func (c *Coordinator) addDeviceFacts(ctx context.Context, set *ScopeSet, q scopeQuery) error {
	inv := c.core.Inventory()
	set.devices = map[scope.Scope]*deviceFacts{}
	byQueue := map[scope.Scope][]*deviceFacts{}
	for _, s := range q.scopes {
		if entry := inv.Find(s); entry != nil {
			queue := inv.QueueOf(entry)
			set.devices[s] = &deviceFacts{entry: entry, queue: queue}
			byQueue[queue] = append(byQueue[queue], set.devices[s])
		}
	}
	for queue, devices := range byQueue {
		if err := errors.Join(c.addAliases(ctx, set, inv, queue, devices), c.addLabelQueue(ctx, set, inv, queue, devices)); err != nil {
			return fmt.Errorf("read the devices of %s: %w", queue.Tenant(), err)
		}
	}
	return c.addSilentNodes(ctx, set, q)
}

func (c *Coordinator) addSilentNodes(ctx context.Context, set *ScopeSet, q scopeQuery) (err error) {
	if len(set.devices) == 0 {
		return nil
	}
	sessions := set.Rows.Sessions
	if q.isOfOneScope() || sessions == nil { // the set has only those of holders
		sessions, err = c.cfg.Store.Sessions(ctx)
	}
	nodes := newLiveNodes(c.Facts(), sessions)
	for s, d := range set.devices {
		d.silentNodes = nodes.keepIfAllSilent(s.Tenant(), d.entry.Nodes)
		if f := set.Of(s); f.findReset() != nil || f.Policy.ResetHook != lease.NoResetHook {
			d.silentResetNodes = nodes.keepIfAllSilent(s.Tenant(), c.core.ListResetNodes(s))
		}
	}
	return err
}

// addAliases finds the devices that are in use under a former inventory, by their own name or by another one.
func (c *Coordinator) addAliases(ctx context.Context, set *ScopeSet, inv *inventory.Inventory, queue scope.Scope, devices []*deviceFacts) error {
	listings, err := engine.ReadListings(ctx, c.cfg.Store, queue.Tenant())
	if err != nil {
		return err
	}
	aliases := inv.FindAliases(queue, listings)
	for _, d := range devices {
		s := d.entry.Scope
		d.hasFormerLabels = aliases.Has(s)
		wasGranted := set.Records[s].Epoch > 0
		for _, alias := range aliases.Of(s) {
			if !alias.Withholds(lease.Open, wasGranted) { // in no state, so its record is not needed
				continue
			}
			former, err := c.cfg.Store.Scope(ctx, alias.Scope)
			if err != nil {
				return err
			}
			if alias.Withholds(former.Record.State, wasGranted) {
				d.alias = &alias
				d.aliasLeases = former.Leases
				break
			}
		}
	}
	return nil
}

// addLabelQueue reads the requests for any device. If one of them asks for several, it reads all devices of the
// tenant, because what is set aside for it depends on devices that the caller has not selected.
func (c *Coordinator) addLabelQueue(ctx context.Context, set *ScopeSet, inv *inventory.Inventory, queue scope.Scope, devices []*deviceFacts) error {
	waiters, err := set.labelQueues.read(ctx, c.core, queue)
	var line *inventory.Line
	if slices.ContainsFunc(waiters, waitqueue.Waiter.AsksForSeveralDevices) {
		line, err = c.cfg.Engine.ReadDeviceLine(ctx, inv, queue)
	}
	for _, d := range devices {
		d.labelQueue = waiters
		if w, isSetAside := line.SetAsideFor(d.entry); isSetAside {
			d.setAsideFor = w.ID
			d.setAsideJob = w.Holder.String()
		}
	}
	return err
}

// addResetsUnderLeases asks the sidecars that hold devices. A device stays held if its sidecar does not respond in time.
func (c *Coordinator) addResetsUnderLeases(ctx context.Context, set *ScopeSet) {
	nodes := map[string]connections.Node{}
	byLease := map[string]*deviceFacts{}
	for s, d := range set.devices {
		held := set.Held[s]
		if len(held) != 1 || !held[0].HasJob() || hasSurvivors(held[0]) { // the reset waits for survivors
			continue
		}
		byLease[held[0].ID] = d
		node := connections.Node{Name: held[0].Node, Tenants: []string{s.Tenant()}}
		nodes[store.NodeKey(node.Name, node.Tenants)] = node
	}
	if len(nodes) == 0 {
		return
	}
	asked := c.cfg.Relay.Inspect(ctx, slices.Collect(maps.Values(nodes)), connections.Question{}, sidecarQueryTimeout)
	for _, report := range asked.Reports {
		for _, h := range report.Holds {
			if d := byLease[h.Lease]; d != nil && h.State == StateCleaning {
				d.isResetUnderLease = true
			}
		}
	}
}

// liveNodes are the nodes whose sessions have not expired. It is not safe for concurrent use.
type liveNodes struct {
	tenants map[string][]string // by node
	matched map[[2]string]bool  // by tenant and pattern: the results so far
}

func newLiveNodes(f lease.Facts, sessions []lease.Session) *liveNodes {
	n := &liveNodes{tenants: map[string][]string{}, matched: map[[2]string]bool{}}
	for _, s := range sessions {
		if f.AppearsAlive(s) {
			n.tenants[s.Node] = append(n.tenants[s.Node], s.Tenants...)
		}
	}
	return n
}

func (n *liveNodes) hasMatch(tenant, pattern string) bool {
	if !strings.Contains(pattern, "*") {
		return access.NodeOf(n.tenants[pattern], tenant)
	}
	key := [2]string{tenant, pattern}
	if found, isKnown := n.matched[key]; isKnown {
		return found
	}
	n.matched[key] = false
	for node, tenants := range n.tenants {
		if scope.Match(pattern, node) && access.NodeOf(tenants, tenant) {
			n.matched[key] = true
			break
		}
	}
	return n.matched[key]
}

// keepIfAllSilent returns the patterns if no live node of the tenant matches one, and otherwise nil.
func (n *liveNodes) keepIfAllSilent(tenant string, patterns []string) []string {
	if slices.ContainsFunc(patterns, func(pattern string) bool { return n.hasMatch(tenant, pattern) }) {
		return nil
	}
	return patterns
}
