package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/internal/fleet/notify"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// gatherFacts reads the facts. It has at most two calls of the store in progress.
func (d *Doctor) gatherFacts(ctx context.Context) *facts {
	f := &facts{
		limits:        d.cfg.Limits,
		failover:      d.cfg.Failover,
		grace:         d.core.SweepGrace,
		slack:         3 * d.cfg.Timing.Live(),
		history:       d.core.Engine.History(),
		restrictions:  d.core.Engine.Restrictions().Status(),
		policy:        func(s scope.Scope) lease.Policy { return d.core.Policies.Find(s).Policy },
		policyInForce: d.cfg.Core.FindPolicyInForce,
		inventory:     d.cfg.Core.Inventory(),
		hasResetHook:  func(s scope.Scope) bool { return operator.HasResetHook(d.cfg.Core, s) },
	}
	this := d.localPeer()
	this.IsRunning = true
	this.Transactions = d.judgeTransactions(ctx)
	others := d.readReplicas(ctx, f, &this)
	if f.storeErr != nil {
		f.Now = d.core.Clock.Now().UTC()
		f.recordsErr = errNoStore
		f.databaseErr = errNoStore
		f.probeErr = errNoStore
		f.auditErr = errNoStore
		f.echoErr = errNoStore
		f.peers, f.sites.err = []peer{this}, errNoStore
		return f
	}
	if last := d.carried.note; last.IsRunning && last.Transactions.Cause != this.Transactions.Cause {
		last.Transactions = this.Transactions
		d.storeReplicaNote(ctx, last) // The other replicas must not wait for the reads below.
	}
	d.readStoreAndNodes(ctx, f, &this, others)
	if f.recordsErr != nil { // Another replica may have found the cause while the survey hung.
		others = d.readReplicas(ctx, f, &this)
	}
	this.Transactions = d.judgeTransactions(ctx)
	f.peers = append([]peer{this}, others...)
	d.storeReplicaNote(ctx, this.replicaNote)
	d.awaitCommit(ctx, f)
	return f
}

// readStoreAndNodes does the reads that follow that of the replicas.
func (d *Doctor) readStoreAndNodes(ctx context.Context, f *facts, this *peer, others []peer) {
	var echo sync.WaitGroup
	echo.Go(func() { this.Deaf, f.echoErr = d.probeNotifications(ctx, len(others) == 0) })
	defer echo.Wait()
	reads, stop := d.limitReadsOnFailure(ctx, others)
	defer stop()
	d.readDatabase(reads, f)
	d.readRecords(reads, f)
	if f.recordsErr == nil {
		d.readEpochs(reads, f)
		d.readQuarantines(reads, f)
		d.readAwaitedNodes(reads, f)
		d.readSilentNodes(reads, f)
		d.inspectNodeHolds(ctx, f, &this.replicaNote)
	}
	d.readSites(reads, &f.sites)
	d.readKeys(reads, f)
	d.readAudit(reads, f)
	d.readWebhooks(reads, &f.webhooks)
}

// localPeer is this replica, as far as it is known without the store.
func (d *Doctor) localPeer() peer {
	var certificates []Certificate
	if d.cfg.Certificates != nil {
		certificates = d.cfg.Certificates()
	}
	return peer{
		id:      d.core.Incarnation,
		started: incarnationStartTime(d.core.Incarnation),
		seenAt:  d.core.Clock.Now().Add(-d.core.Engine.History().Silent).UTC(),
		Name:    d.core.Replica, Software: d.core.Software, Certificates: certificates, Policy: d.core.Policies.Find(scope.Scope{}).Policy.Version,
	}
}

// incarnationStartTime reads the time in the id of an incarnation. It is zero if the id has none.
func incarnationStartTime(incarnation string) time.Time {
	id, err := ulid.ParseStrict(incarnation)
	if err != nil {
		return time.Time{}
	}
	return ulid.Time(id.Time()).UTC()
}

var errNoResponse = errors.New("no response")

// callWithOneRetry keeps a single pause of the machine from causing a finding. timeout applies to
// each attempt.
func callWithOneRetry(ctx context.Context, timeout time.Duration, call func(context.Context) error) (err error) {
	for range 2 {
		bounded, cancel := context.WithTimeout(ctx, timeout)
		if err = call(bounded); errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("%w within %s", errNoResponse, timeout)
		}
		cancel()
		if err == nil {
			break
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	return err
}

// measureLatency retries a slow call, and returns the best of three.
func (d *Doctor) measureLatency(ctx context.Context, call func(context.Context) error) (best time.Duration, err error) {
	for i := 0; i < 3 && err == nil && (i == 0 || best > d.cfg.Limits.SlowStore); i++ {
		err = callWithOneRetry(ctx, callTimeout, func(ctx context.Context) error {
			began := d.core.Clock.Boot()
			err := call(ctx)
			if took := d.core.Clock.Boot().Sub(began); i == 0 || (err == nil && took < best) {
				best = took
			}
			return err
		})
	}
	return best, err
}

// readReplicas is the first read of a run. It returns the other live replicas.
func (d *Doctor) readReplicas(ctx context.Context, f *facts, this *peer) []peer {
	var all store.Replicas
	var asked, answered time.Time
	f.storeLatency, f.storeErr = d.measureLatency(ctx, func(ctx context.Context) (err error) {
		asked = d.core.Clock.Now()
		all, err = d.core.Store.Replicas(ctx, silentReplicaKept)
		answered = d.core.Clock.Now()
		return err
	})
	if f.storeErr != nil {
		return nil
	}
	f.Now = all.Now
	f.schema = all.Schema
	this.Schema = all.KnownSchema
	// The store read its clock between the two readings, so a slow response is no difference.
	this.ClockAhead = max(asked.Sub(all.Now), 0) + min(answered.Sub(all.Now), 0)
	live := d.cfg.Timing.Live()
	f.silentPeers = findSilentPeers(all, *this, live)
	all.Live = slices.DeleteFunc(all.Live, func(r store.Replica) bool { return all.Now.Sub(r.RenewedAt).Abs() > live })
	return otherPeers(all, *this, f.slack)
}

// otherPeers leaves out a process that a restart has replaced, and one that is too young for a note.
func otherPeers(all store.Replicas, this peer, young time.Duration) []peer {
	peers := []peer{this}
	for _, r := range all.Live {
		p := parsePeer(r)
		if p.id != this.id && (p.Name != "" || all.Now.Sub(p.started) > young) {
			peers = append(peers, p)
		}
	}
	return slices.DeleteFunc(slices.Clone(peers[1:]), func(p peer) bool {
		return slices.ContainsFunc(peers, func(next peer) bool {
			return next.id != p.id && next.Name == p.Name && next.started.After(p.seenAt)
		})
	})
}

func (d *Doctor) readRecords(ctx context.Context, f *facts) {
	var s store.Survey
	known := d.carried.surveyed
	f.recordsErr = callWithOneRetry(ctx, min(readTimeout+time.Duration(known)*timeoutPerRecord, maxSurveyTimeout), func(ctx context.Context) (err error) {
		s, err = d.core.Store.Survey(ctx, maxRows+1)
		return err
	})
	f.surveyed = len(s.Leases) + len(s.Waiters) + len(s.Sessions)
	if f.recordsErr != nil { // an overloaded store must not be asked more often
		f.surveyed = max(f.surveyed, known)
	}
	d.carried.surveyed = f.surveyed
	if max(len(s.Leases), len(s.Unsettled), len(s.Calls), len(s.Waiters), len(s.Reservations), len(s.Sessions)) > maxRows {
		f.recordsErr = fmt.Errorf("the store has more than %s of one kind that have not ended", formatCount(maxRows, "record"))
	}
	if f.recordsErr != nil {
		return
	}
	f.records, f.rules = indexSurvey(s), d.cfg.Core.Facts(s.Now)
	f.rules.Generation = s.Generation
	history := d.core.Engine.History()
	f.wasSilent = d.isSilent(history)
	f.pause = d.carried.trackExpiryPause(s.Now, history.Pause, d.core.MaxTTL+d.core.LockDelay)
	f.queuesBefore, f.queuesHalfway = d.carried.sampleQueueLengths(d.core.Clock.Boot(), f.Queues, d.cfg.Limits.QueueWindow)
}

func (d *Doctor) readEpochs(ctx context.Context, f *facts) {
	var page []store.Epochs
	f.epochsErr = callWithOneRetry(ctx, readTimeout, func(ctx context.Context) (err error) {
		page, err = d.core.Store.Epochs(ctx, d.carried.epochsAfter, epochsPerRun)
		return err
	})
	if f.epochsErr == nil {
		d.carried.recordEpochsPage(page, len(page) < epochsPerRun)
	}
	f.regressedEpochs, f.epochsRead = d.carried.regressedEpochs, len(page)
}

// readSites reads nothing on an authority without other sites.
func (d *Doctor) readSites(ctx context.Context, f *siteFacts) {
	cache := d.core.Engine.Domains()
	if cache.Map() == nil {
		return
	}
	f.err = callWithOneRetry(ctx, callTimeout, func(ctx context.Context) (err error) {
		f.Records, err = cache.Read(ctx)
		return err
	})
	if f.err == nil {
		f.sharedFor = d.carried.trackPartnerAges(d.core.Clock.Boot(), f.State)
		f.generationTies = cache.Ties()
		f.restoreMarkerErr = cache.MarkerErr()
	}
}

func (d *Doctor) readDatabase(ctx context.Context, f *facts) {
	f.databaseErr = callWithOneRetry(ctx, callTimeout, func(ctx context.Context) (err error) {
		f.database, err = d.core.Store.Database(ctx)
		return err
	})
	if f.databaseErr == nil {
		d.carried.fillTransactionAges(d.core.Clock.Boot(), f.database.Transactions)
	}
}

func (d *Doctor) readKeys(ctx context.Context, f *facts) {
	f.keyStoreLatency, f.probeErr = d.measureLatency(ctx, d.core.Store.ProbeKeys)
	if errors.Is(f.probeErr, errStoreFails) {
		f.keysErr = errStoreFails
		return
	}
	if f.probeErr != nil && !f.rejectsWrites() {
		f.keysErr = plainError("the idempotency store does not respond")
		return
	}
	f.keysErr = callWithOneRetry(ctx, readTimeout, func(ctx context.Context) (err error) {
		f.keys, err = d.core.Store.Keys(ctx, store.KeyFilter{States: []idempotency.State{idempotency.InProgress, idempotency.Unknown}, Limit: maxRows + 1})
		return err
	})
	if len(f.keys) > maxRows {
		f.keysErr = fmt.Errorf("the store has more than %s without an outcome", formatCount(maxRows, "key"))
	}
}

func (d *Doctor) readAudit(ctx context.Context, f *facts) {
	f.auditErr = callWithOneRetry(ctx, callTimeout, func(ctx context.Context) (err error) {
		f.audit, err = d.cfg.Core.AuditLog().State(ctx)
		return err
	})
}

// probeNotifications uses a short timeout on a single replica, where the result is no finding.
func (d *Doctor) probeNotifications(ctx context.Context, alone bool) (deaf bool, err error) {
	if d.cfg.Echo == nil {
		return false, nil
	}
	timeout := echoTimeout
	if alone {
		timeout /= 8
	}
	if err = callWithOneRetry(ctx, timeout, d.cfg.Echo); errors.Is(err, notify.ErrNoEcho) {
		return true, nil
	}
	return false, err
}

func (d *Doctor) storeReplicaNote(ctx context.Context, n replicaNote) {
	if n.Transactions.isOutage { // The others would still read this when the outage has ended.
		n.Transactions = transactionNote{}
	}
	d.carried.note = n
	text, err := json.Marshal(n)
	if err == nil {
		bounded, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		err = d.core.Store.PutNote(bounded, d.core.Incarnation, string(text))
	}
	if err != nil && ctx.Err() == nil {
		d.cfg.Log.Warn("other replicas do not learn the health of this one", zap.Error(err))
	}
}

// awaitCommit gives a silent engine one more interval: a replica that was paused commits with
// its next sweep.
func (d *Doctor) awaitCommit(ctx context.Context, f *facts) {
	seen := f.history.Generation // only one from before the survey can be compared with it
	if d.isSilent(d.core.Engine.History()) {
		_ = clock.Wait(ctx, d.core.Clock, d.cfg.Timing.Interval) // a run that is cancelled is dropped
	}
	f.history = d.core.Engine.History()
	f.history.Generation = seen
	f.silent = d.isSilent(f.history)
}

// isSilent reports whether the store has not responded to the engine for a whole interval.
func (d *Doctor) isSilent(h engine.History) bool { return h.Silent > d.cfg.Timing.Interval }

// recheckDelay is the time that a sidecar gets to notice a lost lease. One that has just resumed
// after a pause can report a hold as owned although its gate is closed.
const recheckDelay = time.Second

// inspectNodeHolds compares what some nodes of this replica own with the survey, and puts the result into n.
// The nodes respond after the survey, so a lease that had ended by then must not be owned.
func (d *Doctor) inspectNodeHolds(ctx context.Context, f *facts, n *replicaNote) {
	var connected []connections.Node
	for _, s := range f.Sessions {
		if who := (connections.Node{Name: s.Node, Tenants: s.Tenants}); s.End == lease.SessionOpen && d.core.Connections.Connected(who) {
			connected = append(connected, who)
		}
	}
	slices.SortFunc(connected, func(a, b connections.Node) int { return strings.Compare(nodeKey(a), nodeKey(b)) })
	targets := d.carried.pickNodesToInspect(connected)
	reports, _ := d.core.Connections.Inspect(ctx, targets, connections.Question{})
	disputed, doubtful, suspects := compareHolds(f, reports)
	if len(disputed) > 0 && clock.Wait(ctx, d.core.Clock, recheckDelay) == nil {
		again, _ := d.core.Connections.Inspect(ctx, suspects, connections.Question{})
		disputed, _, _ = compareHolds(f, again)
	}
	d.carried.recordSuspectNodes(suspects)
	n.Connected, n.Answered = len(connected), len(reports)
	n.Disputed, n.Doubtful = disputed[:min(len(disputed), nodesPerRun)], doubtful[:min(len(doubtful), nodesPerRun)]
}

func nodeKey(n connections.Node) string { return store.NodeKey(n.Name, n.Tenants) }

// compareHolds returns the owned holds that the store has given to another, those with unknown
// calls that would block their scope, and the nodes of both. It believes a node only about the scopes of its own tenants.
func compareHolds(f *facts, reports []connections.Report) (disputed, doubtful []hold, suspects []connections.Node) {
	for _, report := range reports {
		before := len(disputed) + len(doubtful)
		for _, h := range report.Holds {
			s, err := scope.Parse(h.Scope)
			if err != nil || h.State != "owned" || !access.NodeOf(report.Tenants, s.Tenant()) {
				continue
			}
			leases := f.Held[s]
			isReported := func(l lease.Lease) bool { return l.ID == h.Lease && l.Node == report.Node }
			if at := slices.IndexFunc(leases, isReported); at >= 0 {
				if h.Unknown > 0 && f.policy(s).ForLease(leases[at]).OnUncleanEnd != lease.FreeAfter {
					doubtful = append(doubtful, hold{Node: report.Node, Scope: s, Epoch: h.Epoch, Unknown: h.Unknown})
				}
			} else if slices.ContainsFunc(leases, func(l lease.Lease) bool { return l.Epoch >= h.Epoch }) {
				disputed = append(disputed, hold{Node: report.Node, Scope: s, Epoch: h.Epoch})
			}
		}
		if len(disputed)+len(doubtful) > before {
			suspects = append(suspects, connections.Node{Name: report.Node, Tenants: report.Tenants})
		}
	}
	return disputed, doubtful, suspects
}

// carriedState is what one run keeps for the next. Only the goroutine of the runs uses it.
type carriedState struct {
	pause           span
	surveyed        int      // records at the last survey
	samples         []sample // oldest first
	epochsAfter     scope.ID
	regressedEpochs []store.Epochs
	lastInspected   string          // key of a node
	suspects        map[string]bool // keys of the nodes that had a finding
	transactions    map[store.Transaction]boottime.Instant
	partners        map[string]boottime.Instant

	note              replicaNote // the last one that was sent to the store
	peersExcusedUntil boottime.Instant
}

// sample is the length of every queue at one time.
type sample struct {
	at      boottime.Instant
	lengths map[scope.Scope]int
}

// trackExpiryPause returns the last expiry pause that a run has seen. whole is the length of a
// pause, and left is what remains of it at now.
func (m *carriedState) trackExpiryPause(now time.Time, left, whole time.Duration) span {
	if left > 0 {
		m.pause = span{from: now.Add(-max(whole-left, 0)), to: now.Add(left)}
	}
	return m.pause
}

// sampleQueueLengths keeps about ten samples of a window. It returns the lengths of one window ago and of
// half a window ago, or nil while it has not watched for a whole window.
func (m *carriedState) sampleQueueLengths(now boottime.Instant, queues map[scope.Scope][]waitqueue.Waiter, window time.Duration) (before, halfway map[scope.Scope]int) {
	if len(m.samples) == 0 || now.Sub(m.samples[len(m.samples)-1].at) >= window/10 {
		s := sample{at: now, lengths: make(map[scope.Scope]int, len(queues))}
		for sc, queue := range queues {
			s.lengths[sc] = len(queue)
		}
		m.samples = append(m.samples, s)
	}
	for len(m.samples) > 1 && now.Sub(m.samples[1].at) >= window {
		m.samples = slices.Delete(m.samples, 0, 1)
	}
	if now.Sub(m.samples[0].at) < window {
		return nil, nil
	}
	for _, s := range m.samples {
		if now.Sub(s.at) >= window/2 {
			halfway = s.lengths
		}
	}
	return m.samples[0].lengths, halfway
}

// recordEpochsPage replaces what was known of the scopes of a page, and moves on to the next page.
func (m *carriedState) recordEpochsPage(page []store.Epochs, last bool) {
	from, to := m.epochsAfter, scope.ID{}
	if !last {
		to = page[len(page)-1].Scope.ID()
	}
	m.regressedEpochs = slices.DeleteFunc(m.regressedEpochs, func(e store.Epochs) bool {
		id := e.Scope.ID()
		return id.Compare(from) > 0 && (last || id.Compare(to) <= 0)
	})
	for _, e := range page {
		if e.Stored < e.Issued {
			m.regressedEpochs = append(m.regressedEpochs, e)
		}
	}
	m.regressedEpochs, m.epochsAfter = m.regressedEpochs[max(len(m.regressedEpochs)-maxRegressedEpochs, 0):], to
}

// pickNodesToInspect picks the nodes to ask: the next ones in turn, and those that had a finding. connected
// is sorted by key.
func (m *carriedState) pickNodesToInspect(connected []connections.Node) []connections.Node {
	start := max(slices.IndexFunc(connected, func(n connections.Node) bool { return nodeKey(n) > m.lastInspected }), 0)
	var out []connections.Node
	for i := range connected {
		n := connected[(start+i)%len(connected)]
		if i < nodesPerRun {
			out, m.lastInspected = append(out, n), nodeKey(n)
		} else if m.suspects[nodeKey(n)] {
			out = append(out, n)
		}
	}
	return out
}

func (m *carriedState) recordSuspectNodes(nodes []connections.Node) {
	m.suspects = map[string]bool{}
	for _, n := range nodes[:min(len(nodes), nodesPerRun)] {
		m.suspects[nodeKey(n)] = true
	}
}

// fillTransactionAges sets the age of a transaction whose start the server hides to the time since
// a run first saw it.
func (m *carriedState) fillTransactionAges(now boottime.Instant, open []store.Transaction) {
	seen := make(map[store.Transaction]boottime.Instant, len(open))
	for i, t := range open {
		t.Age = 0
		first, known := m.transactions[t]
		if !known {
			first = now
		}
		seen[t] = first
		if open[i].Age == 0 {
			open[i].Age = now.Sub(first)
		}
	}
	m.transactions = seen
}

// trackPartnerAges returns for how long each site has been seen to share a domain with this one.
func (m *carriedState) trackPartnerAges(now boottime.Instant, s domain.State) map[string]time.Duration {
	seen, ages := map[string]boottime.Instant{}, map[string]time.Duration{}
	for _, name := range s.PeerNames() {
		if s.SharedWith(name) == 0 {
			continue
		}
		first, known := m.partners[name]
		if !known {
			first = now
		}
		seen[name], ages[name] = first, now.Sub(first)
	}
	m.partners = seen
	return ages
}
