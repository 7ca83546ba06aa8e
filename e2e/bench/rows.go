package main

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"github.com/forgeyard/concurrency/e2e/measure"
)

// kind is a kind of work.
type kind string

const (
	pairs     kind = "pairs"    // each caller acquires and releases a scope of its own
	cold      kind = "cold"     // each caller acquires and releases a new scope each time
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
	peer       string // the contender that the others are compared with
	contenders []contender
}

// contender is a system that does the work of a row.
type contender struct {
	name    string
	prepare func(context.Context, *lab, row) (*work, error)
	targets targets
}

// targets of a contender, as ratios to the peer.
type targets struct {
	rate     measure.Target
	duration measure.Target // p50
	added    measure.Target // no ratio: milliseconds of p50 above those of the peer
}

// turnName names the turn of a contender, for example pairs/16/free.
func (r row) turnName(contender string) string {
	return fmt.Sprintf("%s/%d/%s", r.kind, r.callers, contender)
}

func allRows() []row {
	least, most := measure.AtLeast, measure.AtMost
	return []row{
		leaseRow(pairs, 1, 0.2), leaseRow(pairs, 16, 0.3), leaseRow(pairs, 128, 0.4),
		coldRow(1, 0.2), coldRow(128, 0.45),
		{kind: recall, callers: 1, peer: "free", contenders: []contender{
			{name: "free", prepare: measureRecalls(freeScopes)},
			{name: "delegated", prepare: measureRecalls(delegatedScopes), targets: targets{duration: most(5)}},
		}},
		leaseRow(queue, 16, 0.6), leaseRow(queue, 128, 0.4),
		{kind: renewals, callers: 128, peer: "etcd", contenders: []contender{
			{name: "etcd", prepare: etcdKeepAlives},
			{name: "forgeyard", prepare: heartbeats, targets: targets{rate: least(6)}},
		}},
		proxyRow(reads, 1, 0.93), proxyRow(reads, 16, 0.90), proxyRow(reads, 64, 0.75),
		proxyRow(changes, 1, 0.80), proxyRow(changes, 16, 0.65), proxyRow(changes, 64, 0.50),
		httpsRow(1, 0.75), httpsRow(64, 0.45),
		{kind: command, callers: 1, peer: "etcdctl", contenders: []contender{
			{name: "etcdctl", prepare: etcdctlLock},
			{name: "forgeyard", prepare: forgeyardRun, targets: targets{duration: most(1.6)}},
		}},
		confineRow(command, "plain", runTrue, targets{added: most(100)}),
		confineRow(connect, "direct", openConnections, targets{added: most(10)}),
		confineRow(smallCopy, "direct", copyFile(1e6), targets{}),
		confineRow(largeCopy, "direct", copyFile(1e9), targets{duration: most(2)}),
	}
}

// leaseRow has a target for the default policy, with releases that wait.
func leaseRow(k kind, callers int, rate float64) row {
	r := row{kind: k, callers: callers, peer: "etcd", contenders: []contender{
		{name: "etcd", prepare: etcdLocks},
		{name: "free", prepare: leases(freeScopes, releaseAndWait)},
		{name: "default", prepare: leases(defaultScopes, releaseAndWait), targets: targets{rate: measure.AtLeast(rate)}},
		{name: "free-nowait", prepare: leases(freeScopes, releaseWithoutWaiting)},
		{name: "default-nowait", prepare: leases(defaultScopes, releaseWithoutWaiting)},
	}}
	if k == pairs { // Redis has no queue, and a scope with waiters is not delegated
		delegated := targets{rate: measure.AtLeast(max(1.5, 3/float64(callers)))}
		r.contenders = append(r.contenders,
			contender{name: "delegated", prepare: leases(delegatedScopes, releaseAndWait), targets: delegated}, contender{name: "redis", prepare: redisLocks})
	}
	return r
}

// coldRow has a job as `forgeyard run` asks for it: under the default policy, and with a lineage.
func coldRow(callers int, rate float64) row {
	target := targets{rate: measure.AtLeast(rate)}
	return row{kind: cold, callers: callers, peer: "etcd", contenders: []contender{
		{name: "etcd", prepare: etcdLocks},
		{name: "free", prepare: leases(freeScopes, releaseAndWait), targets: target},
		{name: "job", prepare: leases(defaultScopes, releaseAndWait, newLineage), targets: target},
	}}
}

func proxyRow(k kind, callers int, rate float64) row {
	target := targets{rate: measure.AtLeast(rate)}
	r := row{kind: k, callers: callers, peer: "nginx", contenders: []contender{
		{name: "nginx", prepare: throughNginx("/")},
		{name: "forgeyard", prepare: throughSidecar(providerName), targets: target},
	}}
	if k == changes {
		r.contenders = append(r.contenders, contender{name: "idempotent", prepare: throughSidecar(idempotentProvider), targets: target})
	}
	return r
}

// httpsRow has changes to a provider with TLS. Only reused connections have a target.
func httpsRow(callers int, rate float64) row {
	return row{kind: changes, callers: callers, peer: "nginx-https", contenders: []contender{
		{name: "nginx-https", prepare: throughNginx("/https/")},
		{name: "https", prepare: throughSidecar(httpsProvider)},
		{name: "https-reuse", prepare: throughSidecar(reuseProvider), targets: targets{rate: measure.AtLeast(rate)}},
	}}
}

// confineRow compares a job under --confine with the same job without it.
func confineRow(k kind, peer string, job jobWork, t targets) row {
	return row{kind: k, callers: 1, peer: peer, contenders: []contender{
		{name: peer, prepare: job.prepare(false)},
		{name: "confined", prepare: job.prepare(true), targets: t},
	}}
}

// selectRows keeps the turns whose names match. With peers, a row that has such a turn keeps its peer too.
func selectRows(rows []row, pattern *regexp.Regexp, peers bool) (selected []row) {
	for _, r := range rows {
		matches := func(c contender) bool { return pattern.MatchString(r.turnName(c.name)) }
		if slices.ContainsFunc(r.contenders, matches) {
			r.contenders = slices.DeleteFunc(slices.Clone(r.contenders), func(c contender) bool {
				return !matches(c) && !(peers && c.name == r.peer)
			})
			selected = append(selected, r)
		}
	}
	return selected
}
