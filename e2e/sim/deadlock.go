package sim

import (
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/machine"
	"github.com/forgeyard/concurrency/e2e/sim/site"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

const (
	deadlockCheck = 4 * time.Second
	// deadlockLimit is the time in which the authority has to grant or refuse a request in a deadlock.
	deadlockLimit = 12 * time.Second
)

// checkDeadlocks judges that no operation waits for something that waits for it. A timeout that would
// end the wait does not count.
func (w *world) checkDeadlocks() {
	w.agenda.After(deadlockCheck, w.checkDeadlocks)
	now, before := w.agenda.Now(), w.stuckSince
	w.stuckSince = nil
	for _, s := range w.sites {
		if now < w.faultsEndAt+s.MaxTTL()+deadlockLimit { // the pause after a fault makes everything wait
			return
		}
	}
	for _, s := range w.sites {
		for _, j := range w.findStuckJobs(s) {
			since, known := before[j]
			if !known {
				since = now
			} else if now-since >= deadlockLimit {
				w.verdict.Break("deadlock", "%s has waited for %s, and all that it waits for waits for it", j, deadlockLimit)
			}
			if w.stuckSince == nil {
				w.stuckSince = map[*machine.Job]time.Duration{}
			}
			w.stuckSince[j] = since
		}
	}
}

// findStuckJobs lists the waiting jobs of a site for which nothing that they wait for can end.
func (w *world) findStuckJobs(s *site.Site) []*machine.Job {
	g := waitGraph{world: w, site: s, stuck: map[*machine.Job]bool{}}
	for _, m := range w.nodesOf(s) {
		g.jobs = append(g.jobs, m.Jobs()...)
	}
	g.jobs = slices.DeleteFunc(g.jobs, (*machine.Job).Ended)
	if !slices.ContainsFunc(g.jobs, func(j *machine.Job) bool {
		return j.State == machine.Waiting && (j.Plan().Awaited || j.Plan().Pipeline != "")
	}) {
		return nil // nobody waits for a job that waits
	}
	g.leases = s.Leases()
	for _, j := range g.jobs {
		g.stuck[j] = true
	}
	for size := -1; size != len(g.stuck); {
		size = len(g.stuck)
		maps.DeleteFunc(g.stuck, func(j *machine.Job, _ bool) bool { return !g.isStuck(j) })
	}
	return slices.DeleteFunc(g.jobs, func(j *machine.Job) bool { return !g.stuck[j] || j.State != machine.Waiting })
}

// waitGraph says who waits for whom at one site.
type waitGraph struct {
	*world
	site   *site.Site
	jobs   []*machine.Job // that wait or work
	leases []lease.Lease
	stuck  map[*machine.Job]bool // those of jobs that are not known to be able to end
}

// isStuck reports whether a working job awaits a stuck one, or all obstacles of a waiting job are stuck.
func (g *waitGraph) isStuck(j *machine.Job) bool {
	if j.State == machine.Working {
		return slices.ContainsFunc(j.Awaited(), func(nested *machine.Job) bool { return g.stuck[nested] })
	}
	obstacles := g.findObstacles(j)
	return len(obstacles) > 0 && !slices.Contains(obstacles, false)
}

// findObstacles reports for each thing that a job may wait for whether it is stuck.
func (g *waitGraph) findObstacles(j *machine.Job) (stuck []bool) {
	switch {
	case j.Plan().Key != "" && j.Refusal == lease.Handover:
		return g.findHandoverObstacle(domain.OfTenant(site.Tenant))
	case j.Refusal == lease.QuotaExceeded:
		for _, l := range g.leases {
			stuck = append(stuck, g.isLeaseStuck(l))
		}
		for _, waiter := range g.site.Waiters() {
			stuck = append(stuck, g.stuck[g.world.jobs[waiter.Holder.ID]])
		}
		return stuck
	case len(j.Plan().Any) > 0:
		return []bool{g.lacksDevices(j)}
	}
	for _, name := range j.Plan().Scopes {
		stuck = append(stuck, g.findScopeObstacles(j, name)...)
	}
	return stuck
}

// lacksDevices reports whether a job needs a device whose holders are stuck, or one that only a stuck
// handover keeps from it. As with a set of named scopes, the handover counts once no busy device is missing.
func (g *waitGraph) lacksDevices(j *machine.Job) bool {
	needed := map[string]int{}
	for _, model := range j.Plan().Any {
		needed[model]++
	}
	needsBusy, needsHeldBack := false, false
	for model, n := range needed {
		free, busy, heldBack := g.countDevices(j, model)
		if free+busy+heldBack < n {
			return true
		}
		needsBusy, needsHeldBack = needsBusy || free+heldBack < n, needsHeldBack || free+busy < n
	}
	return needsHeldBack && !needsBusy
}

// countDevices counts the devices of a model without an obstacle, with one that can end, and those
// that nobody holds during a stuck handover. The requests in their queues are held back too.
func (g *waitGraph) countDevices(j *machine.Job, model string) (free, busy, heldBack int) {
	for _, name := range g.site.Devices(model) {
		obstacles := g.findScopeObstacles(j, name)
		isHeld := len(g.findHolderObstacles(j, name)) > 0
		isMoving := len(g.findHandoverObstacle(domain.Pattern(site.Scope(name).String()))) > 0
		switch {
		case len(obstacles) == 0:
			free++
		case slices.Contains(obstacles, false):
			busy++
		case isMoving && !isHeld:
			heldBack++
		}
	}
	return free, busy, heldBack
}

func (g *waitGraph) findScopeObstacles(j *machine.Job, name string) (stuck []bool) {
	sc := site.Scope(name)
	if g.site.IsClosed(sc) {
		return []bool{false}
	}
	stuck = g.findHolderObstacles(j, name)
	for _, ahead := range g.site.Queue(sc) {
		if ahead.Holder.ID == j.String() {
			break
		}
		stuck = append(stuck, g.stuck[g.world.jobs[ahead.Holder.ID]])
	}
	return append(stuck, g.findHandoverObstacle(domain.Pattern(sc.String()))...)
}

// findHolderObstacles reports for each holder of a scope whether it is stuck.
func (g *waitGraph) findHolderObstacles(j *machine.Job, name string) (stuck []bool) {
	sc := site.Scope(name)
	for _, l := range g.leases {
		if l.Scope == sc && !l.KeptFor(j.Plan().Pipeline) {
			stuck = append(stuck, g.isLeaseStuck(l))
		}
	}
	for _, other := range g.jobs { // one that shares a lease has none of its own
		if other.State == machine.Working && slices.Contains(other.Plan().Scopes, name) {
			stuck = append(stuck, g.stuck[other])
		}
	}
	if j.WaitsForEndedJob(sc) {
		stuck = append(stuck, false)
	}
	return stuck
}

// findHandoverObstacle reports whether the handover that covers a pattern waits for a stuck lease. It
// returns nothing if there is no handover.
func (g *waitGraph) findHandoverObstacle(p domain.Pattern) []bool {
	moving, ok := g.site.FindHandover(p)
	if !ok {
		return nil
	}
	scopes := g.site.Scopes(moving)
	return []bool{slices.ContainsFunc(g.leases, func(l lease.Lease) bool { return slices.Contains(scopes, l.Scope) && g.isLeaseStuck(l) })}
}

// isLeaseStuck reports whether the holder of a lease is stuck. A keep waits for the next job of its pipeline.
func (g *waitGraph) isLeaseStuck(l lease.Lease) bool {
	return slices.ContainsFunc(g.jobs, func(j *machine.Job) bool {
		if l.IsKeep() {
			isStuckWaiting := g.stuck[j] && j.State == machine.Waiting
			return isStuckWaiting && l.KeptFor(j.Plan().Pipeline) && slices.Contains(j.Plan().Scopes, site.NameOf(l.Scope))
		}
		return g.stuck[j] && j.State == machine.Working && j.String() == l.Holder.ID
	})
}
