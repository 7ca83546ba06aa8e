package relay

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/scope"
)

const nodeTimeout = 2 * time.Second

// database stands in for the notifications and the roster of a store.
type database struct {
	mu        sync.Mutex
	listeners []func(string)
	live      []store.Replica
	sent      []string
}

func (d *database) OnMessage(heard func(string)) { d.listeners = append(d.listeners, heard) }

func (d *database) SendMessages(_ context.Context, texts []string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, text := range texts {
		if len(text) >= 8000 {
			return fmt.Errorf("a text has %d bytes", len(text))
		}
		d.sent = append(d.sent, text)
		for _, heard := range d.listeners {
			heard(text)
		}
	}
	return nil
}

func (d *database) Replicas(context.Context, time.Duration) (store.Replicas, error) {
	return store.Replicas{Live: d.live}, nil
}

// addReplica adds one with these receipt keys, or with the usual one.
func (d *database) addReplica(name string, keys ...epoch.ReceiptKey) *Relay {
	if len(keys) == 0 {
		keys = []epoch.ReceiptKey{{1}}
	}
	id := fmt.Sprintf("%026s", name)
	d.live = append(d.live, store.Replica{ID: id})
	return New(Config{
		Connections: connections.New(nodeTimeout, nil),
		Channel:     d,
		Roster:      d,
		Keys:        keys,
		Incarnation: id,
		Replica:     name,
		Log:         zap.NewNop(),
	})
}

// sidecar reports its effects, unless it is frozen.
type sidecar struct {
	connections.Remote
	effects  []effect.Effect
	isFrozen bool
}

func (s sidecar) Inspect(ctx context.Context, _ connections.Question) (connections.Report, error) {
	if s.isFrozen {
		<-ctx.Done()
		return connections.Report{}, ctx.Err()
	}
	return connections.Report{Effects: s.effects}, nil
}

func connect(r *Relay, name string, s sidecar) connections.Node {
	n := connections.Node{Name: name, Tenants: []string{"acme"}}
	r.cfg.Connections.Join(n, "session-of-"+name, s)
	return n
}

func newEffects(t *testing.T, n int) []effect.Effect {
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	effects := make([]effect.Effect, n)
	for i := range effects {
		id := fmt.Sprint(i)
		effects[i] = effect.Effect{ID: id, Scope: prod, Operation: "POST /rollouts", Digest: sha256.Sum256([]byte(id))}
	}
	return effects
}

// inspect also returns how long the call took.
func inspect(r *Relay, timeout time.Duration, nodes ...connections.Node) (Result, time.Duration) {
	began := time.Now()
	result := r.Inspect(context.Background(), nodes, connections.Question{Effects: true}, timeout)
	return result, time.Since(began)
}

func TestInspect_ReachesTheNodesOfEveryReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, effects := &database{}, newEffects(t, 1000)
		a := db.addReplica("a")
		b := db.addReplica("b")
		c := db.addReplica("c")
		near := connect(a, "near", sidecar{})
		far := connect(b, "far", sidecar{effects: effects})
		moving := connect(b, "moving", sidecar{})
		connect(c, "moving", sidecar{})

		inspect(a, 0, near)
		require.Empty(t, db.sent, "a replica asks its own nodes itself")

		result, _ := inspect(a, 0, near, far, moving)
		require.Empty(t, result.Missing)
		require.Len(t, result.Reports, 3)
		require.Equal(t, connections.Report{Node: "far", Tenants: far.Tenants, Effects: effects}, result.Reports[1])

		namesake := connections.Node{Name: "far", Tenants: []string{"other"}}
		result, _ = inspect(a, 0, namesake)
		require.Empty(t, result.Reports, "the node of another tenant does not stand in")
	})
}

func TestInspect_DoesNotWaitForANodeThatNobodyHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, gone := &database{}, connections.Node{Name: "gone"}
		a := db.addReplica("a")
		inspect(a, 0, gone)
		require.Empty(t, db.sent, "the only replica sends nothing")

		db.addReplica("b")
		result, took := inspect(a, 0, gone)
		require.Equal(t, Result{Missing: []connections.Node{gone}, Responded: []string{"b"}}, result)
		require.Zero(t, took)
	})
}

func TestInspect_AFrozenNodeHidesNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &database{}
		a, b := db.addReplica("a"), db.addReplica("b")
		frozen, well := connect(b, "frozen", sidecar{isFrozen: true}), connect(b, "well", sidecar{})
		result, took := inspect(a, 150*time.Millisecond, frozen, well)
		require.Equal(t, []connections.Node{frozen}, result.Missing)
		require.Equal(t, []string{"b"}, result.Responded)
		require.Equal(t, 150*time.Millisecond, took)
	})
}

func TestInspect_OutlastsASilentReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &database{live: []store.Replica{{ID: "silent"}}}
		a, b := db.addReplica("a"), db.addReplica("b")
		far, behindOld := connect(b, "far", sidecar{}), connections.Node{Name: "behind-old"}
		_, took := inspect(a, 0, far)
		require.Zero(t, took, "each node has reported")

		result, took := inspect(a, 0, far, behindOld)
		require.Equal(t, []connections.Node{behindOld}, result.Missing)
		require.Equal(t, []string{"b"}, result.Responded)
		require.Equal(t, 3*time.Second, took)
	})
}

func TestInspect_CutsALargeResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &database{}
		a, b := db.addReplica("a"), db.addReplica("b")
		busy := connect(b, "busy", sidecar{effects: newEffects(t, maxEffects)})
		quiet := connect(b, "quiet", sidecar{effects: newEffects(t, 1)})
		result, _ := inspect(a, 0, busy, quiet)
		require.Len(t, result.Reports[0].Effects, maxEffects/2)
		require.True(t, result.Reports[0].IsTruncated)
		require.Len(t, result.Reports[1].Effects, 1)
		require.False(t, result.Reports[1].IsTruncated)
	})
}

func TestMessages_NeedTheReceiptKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &database{}
		old, next := epoch.ReceiptKey{1}, epoch.ReceiptKey{2}
		before, after := db.addReplica("before", old, next), db.addReplica("after", next, old)
		stranger := db.addReplica("stranger", epoch.ReceiptKey{3})
		far := connect(after, "far", sidecar{})

		result, _ := inspect(before, 0, far)
		require.Len(t, result.Reports, 1, "a rotation of the key is under way")
		result, _ = inspect(stranger, 0, far)
		require.Empty(t, result.Responded)
	})
}

func TestAssembler_DropsAMessageWithoutAllItsParts(t *testing.T) {
	t.Parallel()
	c := newCodec([]epoch.ReceiptKey{{1}})
	texts, err := c.encode(header{From: "a", ReplyTo: "q"}, response{Reports: []connections.Report{{Effects: newEffects(t, 500)}}})
	require.NoError(t, err)
	require.Greater(t, len(texts), 2)
	var a assembler
	addAll := func(texts ...string) (m message, isComplete bool) {
		for _, text := range texts {
			m, isComplete = a.addPart(text)
		}
		return m, isComplete
	}
	_, isComplete := addAll(texts[0], "no JSON", texts[len(texts)-1])
	require.False(t, isComplete)
	m, isComplete := addAll(texts...)
	require.True(t, isComplete)
	require.NoError(t, c.decode(m, &response{}))

	m.ReplyTo = strings.ToUpper(m.ReplyTo)
	require.ErrorIs(t, c.decode(m, &response{}), errForeignKey, "a response cannot be replayed for another question")
}
