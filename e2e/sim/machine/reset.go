package machine

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/site"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	cleanEvery = 5 * time.Second
	hookTakes  = time.Second
	hookDies   = 100 * time.Millisecond
)

const hookPattern = site.Tenant + "/device:*"

func (m *Machine) hasHook(s scope.Scope) bool {
	isMatched := s.Kind() == scope.Device || s.String() == site.HookedAccount
	return isMatched && !m.settings.NoHook
}

// listDeclaredHooks returns what the node tells the authority. The first release tells nothing.
func (m *Machine) listDeclaredHooks() []store.ResetHook {
	if m.settings.NoHook || m.settings.HidesHook || m.settings.Claims {
		return nil
	}
	return []store.ResetHook{{Match: hookPattern, Heals: m.settings.Heals}, {Match: site.HookedAccount}}
}

// hookFault makes the hooks fail, or take long, that start before a time.
type hookFault struct{ until, slow, outlives time.Duration }

// reset is a reset hook that runs. It continues while its sidecar is paused.
type reset struct {
	key          ownership.Key
	grant        *judge.Grant
	outlives     time.Duration // a process of it lives on for this long
	excusedUntil time.Duration // after a sleep of the machine it continues for a moment
	pausesBefore int           // of the machine, before its start
}

func (p *process) startReset(t ownership.Term) {
	r := &reset{key: t.Key, grant: p.judge.Grant(t.Lease, t.Epoch), pausesBefore: len(p.pauses)}
	takes := hookTakes
	result := node.Reset{Result: node.ResetDone}
	if p.agenda.Now() < p.hooks.until {
		p.notes.Struck(story.BreakHook{})
		r.outlives = p.hooks.outlives
		takes += p.hooks.slow
		if p.hooks.slow == 0 {
			result = node.Reset{Result: node.ResetFailed, Note: "exit code 1"}
		}
	}
	p.watch.checkNoSurvivorIsReset(r.grant)
	r.grant.BeginReset()
	p.resets = append(p.resets, r)
	p.notes.Say("%s starts the reset hook under %s", p.name, r.grant)
	p.kernel.After(takes, func() { p.endReset(r, result) })
}

func (p *process) interruptReset(key ownership.Key) {
	for _, r := range p.resets {
		if r.key == key {
			p.kernel.After(hookDies, func() { p.endReset(r, node.Reset{Result: node.ResetInterrupted}) })
		}
	}
}

func (p *process) endReset(r *reset, result node.Reset) {
	if p.Dead() || !slices.Contains(p.resets, r) {
		return
	}
	p.notes.Say("the reset hook under %s ends as %s", r.grant, result.Result)
	p.resets = without(p.resets, r)
	if result.Result == node.ResetDone {
		r.grant.Reset()
	}
	p.leaveHookSurvivor(r)
	p.postEvent(node.ResetEnded{Hold: r.key, Reset: result})
}

// pollDirtyDevices asks for devices that wait for a reset, and acquires and releases them.
func (p *process) pollDirtyDevices() {
	p.After(cleanEvery, p.pollDirtyDevices)
	c := p.uplink.current
	if p.Site.LacksJoin() { // its authority would grant a device that the other one uses
		return
	}
	if !p.uplink.isUsable() || !p.judge.AnyBlocked(p.hasHook) { // that saves time only
		return
	}
	c.toReplica(func(ctx context.Context) func() {
		dirty, _ := c.conn.ToClean(ctx, []string{hookPattern, site.HookedAccount}) // the next look asks again
		return func() {
			for _, r := range dirty {
				p.Run(story.Run{Job: "cleaner-" + p.name, Scopes: []string{site.NameOf(r.Scope)}, Resets: true}, nil)
			}
		}
	})
}
