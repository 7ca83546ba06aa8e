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

// bench is one node whose disk, gate and journal answer at once. The test is its authority.
type bench struct {
	t    testing.TB
	cfg  node.Config
	node *node.Node
	now  node.Moment

	version      lease.SetVersion
	history      string // token of its sets
	keys         uint64
	diskErr      error
	stored       node.Stored
	records      map[string]node.HoldRecord
	sent         []node.Message
	told         map[ownership.Key]node.Notice
	left         []effect.Effect
	supersedable bool // what the authority says of its grants
	unknown      int  // effects of each lease without an outcome
	kills        int
	survivors    []node.Survivor // what each search finds
	hooks        int             // that were started
	pieces       int             // of all work so far
}

func setup(t testing.TB, options ...func(*node.Config)) *bench {
	b := &bench{
		t: t, now: node.Moment{Boot: boottime.Instant(time.Hour), Wall: time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)},
		cfg:     node.Config{Node: "node-a", BootID: "boot", Budget: lease.DefaultBudget(), SettleTimeout: 30 * time.Second, Journal: "journal"},
		version: lease.SetVersion{Generation: 1, Version: 1}, records: map[string]node.HoldRecord{}, told: map[ownership.Key]node.Notice{},
	}
	for _, change := range options {
		change(&b.cfg)
	}
	b.restart()
	b.register(false)
	return b
}

// restart begins a new process on what is stored.
func (b *bench) restart() {
	b.cfg.Seed[0]++
	b.cfg.Nonce += "n"
	b.sent, b.stored.Holds = nil, slices.Collect(maps.Values(b.records))
	var w node.Work
	b.node, w = node.New(b.cfg, b.stored, b.now)
	b.perform(&w)
}

func (b *bench) register(resumed bool, leases ...lease.Lease) {
	b.step(node.Registered{Session: "session", Resumed: resumed, LockDelay: b.cfg.Budget.LockDelay, SentAt: b.now.Boot})
	b.set(leases...)
	b.beat()
}

func (b *bench) step(e node.Event) {
	w := b.node.Step(b.now, e)
	b.perform(&w)
}

// tryStep is step for an event that the node may reject.
func (b *bench) tryStep(e node.Event) error {
	w := b.node.Step(b.now, e)
	err := w.Answer.Err
	b.perform(&w)
	return err
}

func (b *bench) perform(w *node.Work) {
	b.pieces += len(w.Publish) + len(w.Cut) + len(w.Count) + len(w.Write.Changes) + len(w.Send) + len(w.Tell) + len(w.Reports)
	b.sent, b.left, b.hooks = append(b.sent, w.Send...), append(b.left, w.Leave...), b.hooks+len(w.Reset)
	b.kills += len(w.Kill)
	for _, n := range w.Tell {
		b.told[n.Key] = n
	}
	if len(w.Write.Changes) > 0 {
		b.store(w.Write.Changes)
		b.step(node.Written{Number: w.Write.Number, Err: b.diskErr})
	}
	for _, key := range w.Drain {
		b.step(node.Drained{Hold: key})
	}
	for _, s := range w.Search {
		b.step(node.Searched{Hold: s.Hold, Survivors: b.survivors})
	}
	for _, c := range w.Count {
		b.step(node.Counted{Of: c, Unknown: b.unknown})
	}
}

func (b *bench) store(changes []node.Change) {
	for _, change := range changes {
		switch c := change.(type) {
		case node.SessionRecord:
			b.stored.Session = c
		case node.HoldRecord:
			b.records[c.ID()] = c
		case node.DeleteHold:
			delete(b.records, string(c))
		case node.DeleteSession:
			b.stored.Session = node.SessionRecord{}
			clear(b.records)
		}
	}
}

func (b *bench) advance(d time.Duration) {
	b.now = node.Moment{Boot: b.now.Boot.Add(d), Mono: b.now.Mono + d, Wall: b.now.Wall.Add(d)}
	b.step(node.Tick{})
}

func beats(m node.Message) bool      { return m.Beat != nil }
func fetches(m node.Message) bool    { return m.Fetch != nil }
func queuePolls(m node.Message) bool { return m.Look != "" }
func acquires(m node.Message) bool   { return m.Command != nil && m.Command.Acquire != nil }
func cancels(m node.Message) bool    { return m.Command != nil && m.Command.Cancel != nil }
func claims(m node.Message) bool     { return m.Command != nil && m.Command.Claim != nil }
func releases(m node.Message) bool   { return m.Command != nil && m.Command.Release != nil }

func (b *bench) pendingMessages(kind func(node.Message) bool) bool {
	return slices.ContainsFunc(b.sent, kind)
}

// next takes the oldest message of a kind.
func (b *bench) next(kind func(node.Message) bool) node.Message {
	at := slices.IndexFunc(b.sent, kind)
	if at < 0 {
		require.FailNow(b.t, "the node did not ask")
	}
	m := b.sent[at]
	b.sent = slices.Delete(b.sent, at, at+1)
	return m
}

func (b *bench) reply(m node.Message, code lease.Code, l *lease.Lease) node.Reply {
	return node.Reply{To: m, Answer: lease.Answer{Code: code, Lease: l, Version: b.version, Remaining: b.cfg.Budget.TTL}}
}

// beat renews the session, and returns what was reported as applied.
func (b *bench) beat() lease.SetVersion {
	m := b.next(beats)
	b.step(b.reply(m, lease.Renewed, nil))
	return m.Beat.Applied
}

func (b *bench) set(leases ...lease.Lease) {
	set := node.Set{Version: b.version, Remaining: b.cfg.Budget.TTL, History: b.history}
	for _, l := range leases {
		set.Leases = append(set.Leases, node.SetLease{Lease: l, OwnRemaining: -1})
	}
	b.step(node.Reply{To: b.next(fetches), Set: set})
}

// force tells of a set in which an operator has ended a lease.
func (b *bench) force(l lease.Lease) {
	b.version.Version++
	b.step(node.Nudged{Version: b.version})
	l.State, l.EndReason = lease.Draining, lease.ForceReleased
	b.set(l)
}

// start asks for one scope. All requests name the same one.
func (b *bench) start() (key ownership.Key) {
	b.keys++
	binary.BigEndian.PutUint64(key[:], b.keys)
	s, _ := scope.Parse("acme/environment:prod")
	b.step(node.Start{Keys: []ownership.Key{key}, Request: node.Request{Ask: node.Ask{Scope: s}, Wait: time.Hour, CommandID: key.Secret(), Binding: node.Binding{Stream: true}}})
	return key
}

// grant decides the next request. The answer is still to be delivered.
func (b *bench) grant() node.Reply {
	m := b.next(acquires)
	scopeRequest := m.Command.Acquire.Asks[0]
	b.version.Version++
	return b.reply(m, lease.Acquired, &lease.Lease{ID: scopeRequest.Lease, Scope: scopeRequest.Scope, Exclusive: true, Epoch: 7, State: lease.Granted, Supersedable: b.supersedable})
}

func (b *bench) own() (ownership.Key, lease.Lease) {
	key, granted := b.start(), b.grant()
	b.step(granted)
	l := *granted.Answer.Lease
	l.State = lease.Live
	b.step(b.reply(b.next(claims), lease.Claimed, &l))
	return key, l
}

func (b *bench) wait() ownership.Key {
	key := b.start()
	b.step(b.reply(b.next(acquires), lease.Queued, nil))
	return key
}

func (b *bench) release(key ownership.Key) {
	b.step(node.Release{Hold: key})
	b.version.Version++
	b.step(b.reply(b.next(releases), lease.Done, &lease.Lease{}))
	delete(b.told, key)
}

func (b *bench) term(key ownership.Key) ownership.Term {
	n, _ := b.node.Notice(key)
	return n.Term
}
