package node_test

import (
	"encoding/binary"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// testBed is one node whose disk, gate and journal respond at once. The test is its authority.
type testBed struct {
	t    testing.TB
	cfg  node.Config
	node *node.Node
	now  node.Moment

	version       lease.SetVersion
	history       string // token of its sets
	keys          uint64
	diskErr       error
	isDiskStalled bool
	syncs         int
	covers        map[string]node.Cover
	stored        node.Stored
	records       map[string]node.HoldRecord
	sent          []node.Message
	notices       map[ownership.Key]node.Notice
	entries       map[ownership.Key]node.Entry // of the gate
	successes     []node.JobSuccess
	crashes       []string
	endedSteps    []node.EndedStep
	leftEffects   []effect.Effect
	supersedable  bool // what the authority says of its grants
	unknown       int  // effects of each lease without an outcome
	sentNoWrite   bool // under any lease
	unfenced      bool // the gate has admitted no request under any lease
	kills         int
	survivors     []node.Survivor // what each search finds
	lastSearch    node.Search
	hooks         int // that were started
	workItems     int // counts what all Work so far has asked for
	changes       int // that were written
}

func setup(t testing.TB, options ...func(*node.Config)) *testBed {
	b := &testBed{
		covers: map[string]node.Cover{},
		t:      t,
		now:    node.Moment{Boot: boottime.Instant(time.Hour), Wall: time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)},
		cfg: node.Config{
			Node:          "node-a",
			BootID:        "boot",
			Budget:        lease.DefaultBudget(),
			SettleTimeout: 30 * time.Second,
			Journal:       "journal",
		},
		version: lease.SetVersion{Generation: 1, Version: 1},
		records: map[string]node.HoldRecord{},
		notices: map[ownership.Key]node.Notice{},
		entries: map[ownership.Key]node.Entry{},
	}
	b.cfg.MayHaveWritten = func(string) bool { return !b.sentNoWrite }
	for _, option := range options {
		option(&b.cfg)
	}
	b.restartNode()
	b.registerSession(false)
	return b
}

// restartNode begins a new process on what is stored.
func (b *testBed) restartNode() {
	b.cfg.Seed[0]++
	b.cfg.Nonce += "n"
	b.sent = nil
	b.stored.Holds = slices.Collect(maps.Values(b.records))
	var w node.Work
	b.node, w = node.New(b.cfg, b.stored, b.now)
	b.performWork(&w)
}

func (b *testBed) registerSession(resumed bool, leases ...lease.Lease) {
	b.applyEvent(node.Registered{Session: "session", Resumed: resumed, LockDelay: b.cfg.Budget.LockDelay, SentAt: b.now.Boot})
	b.deliverSet(leases...)
	b.renewSession()
}

func (b *testBed) applyEvent(e node.Event) {
	w := b.node.Step(b.now, e)
	b.performWork(&w)
}

// tryEvent is applyEvent for an event that the node may reject.
func (b *testBed) tryEvent(e node.Event) error {
	w := b.node.Step(b.now, e)
	err := w.Answer.Err
	b.performWork(&w)
	return err
}

func (b *testBed) performWork(w *node.Work) {
	b.workItems += len(w.Publish) + len(w.Cut) + len(w.Count) + len(w.Write.Changes) + len(w.Send) + len(w.Tell) + len(w.Reports)
	b.changes += len(w.Write.Changes)
	b.sent = append(b.sent, w.Send...)
	b.leftEffects = append(b.leftEffects, w.Leave...)
	b.successes = append(b.successes, w.Succeeded...)
	b.crashes = append(b.crashes, w.Crashed...)
	b.endedSteps = append(b.endedSteps, w.EndedSteps...)
	b.hooks += len(w.Reset)
	b.kills += len(w.Kill)
	for _, e := range w.Publish {
		b.entries[e.Term.Key] = e
	}
	for _, n := range w.Tell {
		b.notices[n.Key] = n
	}
	if w.Write.Sync {
		b.syncs++
	}
	if len(w.Write.Changes) > 0 && !b.isDiskStalled {
		b.storeChanges(w.Write.Changes)
		b.applyEvent(node.Written{Number: w.Write.Number, Err: b.diskErr})
	}
	for _, key := range w.Drain {
		b.applyEvent(node.Drained{Hold: key})
	}
	for _, s := range w.Search {
		b.lastSearch = s
		b.applyEvent(node.Searched{Hold: s.Hold, Survivors: b.survivors})
	}
	for _, c := range w.Count {
		b.applyEvent(node.Counted{Of: c, Unknown: b.unknown, Unfenced: b.unfenced})
	}
}

func (b *testBed) storeChanges(changes []node.Change) {
	for _, one := range changes {
		switch c := one.(type) {
		case node.SessionRecord:
			b.stored.Session = c
		case node.Cover:
			b.covers[c.Lease] = c
		case node.DeleteCover:
			delete(b.covers, string(c))
		case node.HoldRecord:
			b.records[c.ID()] = c
		case node.DeleteHold:
			delete(b.records, string(c))
		case node.WaitingRecord:
			b.stored.Waiting = append(b.stored.Waiting, c)
		case node.DeleteWaiting:
			b.stored.Waiting = slices.DeleteFunc(b.stored.Waiting, func(w node.WaitingRecord) bool { return w.Request == string(c) })
		case node.DeleteSession:
			b.stored.Waiting = nil
			b.stored.Session = node.SessionRecord{}
			clear(b.records)
		}
	}
}

func (b *testBed) advanceClock(d time.Duration) {
	b.now = node.Moment{Boot: b.now.Boot.Add(d), Mono: b.now.Mono + d, Wall: b.now.Wall.Add(d), Missed: b.now.Missed}
	b.applyEvent(node.Tick{})
}

func isHeartbeat(m node.Message) bool { return m.Beat != nil }
func isFetch(m node.Message) bool     { return m.Fetch != nil }
func isQueuePoll(m node.Message) bool { return m.Look != "" }
func isAcquire(m node.Message) bool   { return m.Command != nil && m.Command.Acquire != nil }
func isCancel(m node.Message) bool    { return m.Command != nil && m.Command.Cancel != nil }
func isClaim(m node.Message) bool     { return m.Command != nil && m.Command.Claim != nil }
func isRelease(m node.Message) bool   { return m.Command != nil && m.Command.Release != nil }

func (b *testBed) hasPending(kind func(node.Message) bool) bool {
	return slices.ContainsFunc(b.sent, kind)
}

// takeMessage takes the oldest message of a kind.
func (b *testBed) takeMessage(kind func(node.Message) bool) node.Message {
	at := slices.IndexFunc(b.sent, kind)
	if at < 0 {
		require.FailNow(b.t, "the node did not ask")
	}
	m := b.sent[at]
	b.sent = slices.Delete(b.sent, at, at+1)
	return m
}

func (b *testBed) newReply(m node.Message, code lease.Code, l *lease.Lease) node.Reply {
	return node.Reply{To: m, Answer: lease.Answer{Code: code, Lease: l, Version: b.version, Remaining: b.cfg.Budget.TTL}}
}

// renewSession renews the session, and returns what was reported as applied.
func (b *testBed) renewSession() lease.SetVersion {
	m := b.takeMessage(isHeartbeat)
	b.applyEvent(b.newReply(m, lease.Renewed, nil))
	return m.Beat.Applied
}

// deliverSet responds to the next fetch with these leases.
func (b *testBed) deliverSet(leases ...lease.Lease) {
	set := node.Set{Version: b.version, Remaining: b.cfg.Budget.TTL, History: b.history}
	for _, l := range leases {
		set.Leases = append(set.Leases, node.SetLease{Lease: l, OwnRemaining: -1})
	}
	b.applyEvent(node.Reply{To: b.takeMessage(isFetch), Set: set})
}

// forceRelease delivers a set in which an operator has ended a lease.
func (b *testBed) forceRelease(l lease.Lease) {
	b.version.Version++
	b.applyEvent(node.Nudged{Version: b.version})
	l.State, l.EndReason = lease.Draining, lease.ForceReleased
	b.deliverSet(l)
}

// startRequest asks for one scope. All requests name the same one.
func (b *testBed) startRequest() (key ownership.Key) {
	b.keys++
	binary.BigEndian.PutUint64(key[:], b.keys)
	s, _ := scope.Parse("acme/environment:prod")
	b.applyEvent(node.Start{
		Keys: []ownership.Key{key},
		Request: node.Request{
			ScopeRequest: node.ScopeRequest{Scope: s},
			Wait:         time.Hour,
			CommandID:    key.Secret(),
			Binding:      node.Binding{Stream: true},
		},
	})
	return key
}

// newGrant returns a response that grants the next request. The test still has to deliver it.
func (b *testBed) newGrant() node.Reply {
	m := b.takeMessage(isAcquire)
	scopeRequest := m.Command.Acquire.LeaseRequests[0]
	b.version.Version++
	return b.newReply(m, lease.Acquired, &lease.Lease{
		ID:           scopeRequest.Lease,
		Scope:        scopeRequest.Scope,
		Exclusive:    true,
		Epoch:        7,
		State:        lease.Granted,
		Supersedable: b.supersedable,
	})
}

// acquireHold starts a request, and grants and confirms it.
func (b *testBed) acquireHold() (ownership.Key, lease.Lease) {
	key := b.startRequest()
	granted := b.newGrant()
	b.applyEvent(granted)
	l := *granted.Answer.Lease
	l.State = lease.Live
	b.applyEvent(b.newReply(b.takeMessage(isClaim), lease.Claimed, &l))
	return key, l
}

// queueRequest starts a request that the authority queues.
func (b *testBed) queueRequest() ownership.Key {
	key := b.startRequest()
	b.applyEvent(b.newReply(b.takeMessage(isAcquire), lease.Queued, nil))
	return key
}

func (b *testBed) releaseHold(key ownership.Key) {
	b.applyEvent(node.Release{Hold: key})
	b.version.Version++
	b.applyEvent(b.newReply(b.takeMessage(isRelease), lease.Done, &lease.Lease{}))
	delete(b.notices, key)
}

func (b *testBed) currentTerm(key ownership.Key) ownership.Term {
	n, _ := b.node.Notice(key)
	return n.Term
}
