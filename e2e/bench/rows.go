package main

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/measure"
)

// kind is a kind of work.
type kind string

const (
	pairs     kind = "pairs"    // each caller acquires and releases a scope of its own
	cold      kind = "cold"     // each caller acquires and releases a new scope each time
	acquires  kind = "acquire"  // as cold, but only the acquire is timed
	devices   kind = "devices"  // acquires of new scopes, beside many devices and rules
	labBusy   kind = "lab-busy" // acquires of new scopes, while all devices are held
	labIdle   kind = "lab-idle" // nothing, while all devices are held
	queue     kind = "queue"    // all callers acquire and release one scope
	recall    kind = "recall"   // a node acquires a scope that another one has just used three times
	reads     kind = "reads"    // GET through a proxy
	changes   kind = "changes"  // PUT through a proxy
	renewals  kind = "renewals" // each caller is a node that renews its ten leases
	command   kind = "run"      // a command that runs `true` under a lock
	connect   kind = "connect"  // a job opens a connection, exchanges a line, and closes it
	smallCopy kind = "scp-1MB"  // a job copies a file to an ssh server
	largeCopy kind = "scp-1GB"
)

// row is one kind of work with a number of callers.
type row struct {
	kind       kind
	callers    int
	distant    bool   // a link leads to the authority and etcd, or to the provider
	peer       string // the contender that the others are compared with
	contenders []contender
}

// contender is a system that does the work of a row.
type contender struct {
	name    string
	prepare func(context.Context, *lab, row) (*work, error)
	goals   []goal
	// isWithoutForgeyard is true if no program of -bin takes part in its turns.
	isWithoutForgeyard bool
}

// turnName names the turn of a contender, for example pairs/16/free or run-30ms/1/etcdctl.
func (r row) turnName(contender string) string {
	if r.distant {
		return fmt.Sprintf("%s-%s/%d/%s", r.kind, roundTrip, r.callers, contender)
	}
	return fmt.Sprintf("%s/%d/%s", r.kind, r.callers, contender)
}

func (r row) usesNewLocks() bool { return r.kind == cold || r.kind == acquires }

func allRows() []row {
	most, none := measure.AtMost, measure.Target{}
	return []row{
		leaseRow(pairs, 1), leaseRow(pairs, 16), leaseRow(pairs, 128),
		coldRow(1, none), coldRow(128, measure.AtLeast(1.45)),
		distantRow(acquireRow(most(1.6))),
		{kind: devices, callers: 1, peer: "usual", contenders: []contender{
			{name: "usual", prepare: unrelatedAcquires},
			{name: "waiter", prepare: unrelatedAcquiresWithWaiter, goals: []goal{ratioGoal("slowest acquire", slowestDuration, "usual", most(8))}},
		}},
		fullLabRow(labIdle, addedLoadGoal("usual", most(5))),
		fullLabRow(labBusy, ratioGoal("duration", p50, "usual", most(2)), ratioGoal("p99", p99, "usual", most(2)), ratioGoal("slowest acquire", slowestDuration, "usual", none)),
		{kind: recall, callers: 1, peer: "free", contenders: []contender{
			{name: "free", prepare: measureRecalls(freeScopes)},
			{name: "delegated", prepare: measureRecalls(delegatedScopes), goals: []goal{ratioGoal("duration", p50, "free", most(5))}},
		}},
		leaseRow(queue, 16), leaseRow(queue, 128),
		{kind: renewals, callers: 128, peer: "etcd", contenders: []contender{
			{name: "etcd", prepare: etcdKeepAlives, isWithoutForgeyard: true},
			{name: "forgeyard", prepare: heartbeatWorkload},
		}},
		proxyRow(reads, 1), proxyRow(reads, 16), proxyRow(reads, 64),
		proxyRow(changes, 1), proxyRow(changes, 16), proxyRow(changes, 64),
		httpsRow(1), httpsRow(64),
		distantRow(proxyRow(changes, 1)), distantRow(httpsRow(1)),
		commandRow(), distantRow(commandRow()),
		confineRow(command, "plain", runTrue, addedGoal("plain", most(100))),
		confineRow(connect, "direct", openConnections, addedGoal("direct", most(5))),
		confineRow(smallCopy, "direct", copyFile(1e6)),
		confineRow(largeCopy, "direct", copyFile(1e9), ratioGoal("duration", p50, "direct", most(1.5))),
	}
}

func leaseRow(k kind, callers int) row {
	r := row{
		kind:    k,
		callers: callers,
		peer:    "etcd",
		contenders: []contender{
			{name: "etcd", prepare: etcdLocks, isWithoutForgeyard: true},
			{name: "free", prepare: leaseWorkload(freeScopes, releaseAndWait)},
			{name: "default", prepare: leaseWorkload(defaultScopes, releaseAndWait)},
			{name: "free-nowait", prepare: leaseWorkload(freeScopes, releaseWithoutWaiting)},
			{name: "default-nowait", prepare: leaseWorkload(defaultScopes, releaseWithoutWaiting)},
		},
	}
	if k == pairs { // Redis has no queue, and a scope with waiters is not delegated
		r.contenders = append(r.contenders,
			contender{name: "delegated", prepare: leaseWorkload(delegatedScopes, releaseAndWait)},
			contender{name: "redis", prepare: redisLocks, isWithoutForgeyard: true},
		)
	}
	return r
}

// fullLabRow compares a lab in which many jobs wait for any device with the same lab without them.
func fullLabRow(k kind, goals ...goal) row {
	return row{
		kind:    k,
		callers: 1,
		peer:    "usual",
		contenders: []contender{
			{name: "usual", prepare: inFullLab(0)},
			{name: "waiters", prepare: inFullLab(waiterCount), goals: goals},
		},
	}
}

// jobContender asks as `forgeyard run` does: under the default policy, and with a lineage.
func jobContender(g goal) contender {
	return contender{name: "job", prepare: leaseWorkload(defaultScopes, releaseAndWait, newLineage), goals: []goal{g}}
}

// coldRow has a target for the rate of jobs, with etcd-job = 1.
func coldRow(callers int, target measure.Target) row {
	return row{
		kind:    cold,
		callers: callers,
		peer:    "etcd",
		contenders: []contender{
			{name: "etcd", prepare: etcdLocks, isWithoutForgeyard: true},
			{name: "free", prepare: leaseWorkload(freeScopes, releaseAndWait)},
			{name: "etcd-job", prepare: etcdJobs, isWithoutForgeyard: true},
			jobContender(ratioGoal("operations a second", rate, "etcd-job", target)),
		},
	}
}

// acquireRow has a target for the acquire of a job, in round trips.
func acquireRow(target measure.Target) row {
	return row{
		kind:    acquires,
		callers: 1,
		peer:    "etcd",
		contenders: []contender{
			{name: "etcd", prepare: etcdLocks, isWithoutForgeyard: true},
			{name: "etcd-job", prepare: etcdJobs, isWithoutForgeyard: true},
			jobContender(roundTripGoal(target)),
		},
	}
}

func commandRow() row {
	return row{
		kind:    command,
		callers: 1,
		peer:    "etcdctl",
		contenders: []contender{
			{name: "etcdctl", prepare: etcdctlLock, isWithoutForgeyard: true},
			{name: "forgeyard", prepare: forgeyardRun},
		},
	}
}

func proxyRow(k kind, callers int) row {
	r := row{
		kind:    k,
		callers: callers,
		peer:    "nginx",
		contenders: []contender{
			{name: "nginx", prepare: throughNginx("/"), isWithoutForgeyard: true},
			{name: "forgeyard", prepare: throughSidecar(providerName)},
		},
	}
	if k == changes {
		r.contenders = append(r.contenders, contender{name: "idempotent", prepare: throughSidecar(idempotentProvider)})
	}
	return r
}

// httpsRow has changes to a provider with TLS.
func httpsRow(callers int) row {
	return row{
		kind:    changes,
		callers: callers,
		peer:    "nginx-https",
		contenders: []contender{
			{name: "nginx-https", prepare: throughNginx("/https/"), isWithoutForgeyard: true},
			{name: "https", prepare: throughSidecar(httpsProvider)},
			{name: "https-reuse", prepare: throughSidecar(reuseProvider)},
		},
	}
}

// distantRow puts a link into a row, and reports the duration of each contender in its round trips.
func distantRow(r row) row {
	r.distant = true
	for i, c := range r.contenders {
		if len(c.goals) == 0 {
			r.contenders[i].goals = []goal{roundTripGoal(measure.Target{})}
		}
	}
	return r
}

// confineRow compares a job under --confine with the same job without it.
func confineRow(k kind, peer string, job jobWork, goals ...goal) row {
	return row{
		kind:    k,
		callers: 1,
		peer:    peer,
		contenders: []contender{
			{name: peer, prepare: job.prepare(false), isWithoutForgeyard: peer == "direct"},
			{name: "confined", prepare: job.prepare(true), goals: goals},
		},
	}
}

// selectRows keeps the turns whose names match. With peers, it also keeps those that they are compared with.
func selectRows(rows []row, pattern *regexp.Regexp, peers bool) (selected []row) {
	for _, r := range rows {
		var kept []string
		for _, c := range r.contenders {
			if !pattern.MatchString(r.turnName(c.name)) {
				continue
			}
			kept = append(kept, c.name)
			if peers {
				kept = append(kept, r.peersOf(c)...)
			}
		}
		if len(kept) > 0 {
			r.contenders = slices.DeleteFunc(slices.Clone(r.contenders), func(c contender) bool { return !slices.Contains(kept, c.name) })
			selected = append(selected, r)
		}
	}
	return selected
}

func needsDelegation(rows []row) bool {
	return len(selectRows(rows, regexp.MustCompile("/delegated$"), false)) > 0
}

func (r row) peersOf(c contender) []string {
	names := []string{r.peer}
	for _, g := range c.goals {
		names = append(names, g.peer)
	}
	return names
}

// goal is a figure of a contender that the report prints first, with its target if it has one.
type goal struct {
	text    string
	peer    string                                  // the contender that it needs too; empty: none
	compute func(rounds, ofPeer []result) []float64 // one value for each round
	target  measure.Target
}

// ratioGoal divides a figure by that of a peer.
func ratioGoal(what string, f figure, peer string, target measure.Target) goal {
	compute := func(rounds, ofPeer []result) []float64 { return ratiosByRound(rounds, ofPeer, f) }
	return goal{text: what + ", " + peer + " = 1", peer: peer, compute: compute, target: target}
}

// addedGoal is the milliseconds of p50 above those of a peer.
func addedGoal(peer string, target measure.Target) goal {
	compute := func(rounds, ofPeer []result) []float64 { return differencesByRound(rounds, ofPeer, p50) }
	return goal{text: "ms more than " + peer, peer: peer, compute: compute, target: target}
}

// addedLoadGoal is the CPU time of the authority and its database above that of a peer.
func addedLoadGoal(peer string, target measure.Target) goal {
	compute := func(rounds, ofPeer []result) []float64 { return differencesByRound(rounds, ofPeer, authorityLoad) }
	return goal{text: "authority and store, % of a core more than " + peer, peer: peer, compute: compute, target: target}
}

// roundTripGoal is p50 in round trips of the link.
func roundTripGoal(target measure.Target) goal {
	inRoundTrips := func(r result) float64 { return r.p50 / float64(roundTrip/time.Millisecond) }
	compute := func(rounds, _ []result) []float64 { return valuesByRound(rounds, inRoundTrips) }
	return goal{text: "duration in round trips of the link", compute: compute, target: target}
}
