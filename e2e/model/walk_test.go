package model_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	. "github.com/forgeyard/concurrency/e2e/model"
	"github.com/forgeyard/concurrency/shared/lease"
)

// anyConfig draws three nodes whose clocks run apart by up to 8 %.
func anyConfig(t *rapid.T) Config {
	oneOf := func(name string, all ...time.Duration) time.Duration { return rapid.SampledFrom(all).Draw(t, name) }
	ttl, margin := oneOf("ttl", 2*time.Second, 15*time.Second, time.Minute), oneOf("margin", lease.MarginFloor, time.Second)
	cfg := smallConfig()
	cfg.Nodes, cfg.MaxTTL = nil, oneOf("max ttl", ttl, time.Minute)
	cfg.Rule.LockDelay = max(lease.MarginFloor+ttl/5-margin, 400*time.Millisecond)
	cfg.Rule.ClaimTimeout, cfg.Rule.MaxHold = ttl/2, oneOf("max hold", 0, ttl, 3*ttl)
	for i := range 3 {
		cfg.Nodes = append(cfg.Nodes, Node{
			Name:   fmt.Sprint("node-", i),
			Drift:  rapid.Float64Range(-0.04, 0.04).Draw(t, "drift"),
			Wait:   oneOf("wait", 0, 3*ttl),
			Budget: lease.Budget{TTL: ttl, Margin: margin, Interval: ttl / 5, UncertainAfter: (ttl - margin) * 3 / 4},

			HasControllers: true,
		})
	}
	if rapid.Bool().Draw(t, "reconciling") {
		withReconcile(&cfg)
	}
	if rapid.Bool().Draw(t, "twins") {
		withSameNodeName(&cfg)
	}
	return cfg
}

// walker makes every move there is, in any order and without bounds.
type walker struct {
	*script
	cfg Config
}

func (k walker) actions() map[string]func(*rapid.T) {
	return map[string]func(*rapid.T){
		"time": k.advanceTime, "message": k.moveOnePacket, "quick": k.acquireAtOnce, "node": k.moveNode, "authority": k.moveAuthority,
	}
}

func drawDuration(t *rapid.T, least, most time.Duration) time.Duration {
	return time.Duration(rapid.Int64Range(least.Milliseconds(), most.Milliseconds()).Draw(t, "ms")) * time.Millisecond
}

func (k walker) drawNode(t *rapid.T) int {
	return rapid.IntRange(0, len(k.cfg.Nodes)-1).Draw(t, "node")
}

func (k walker) advanceTime(t *rapid.T) {
	most := k.cfg.Nodes[0].Budget.TTL * 3 / 2
	d := drawDuration(t, 0, most) // mostly short
	k.applyMoves(Pass.By(rapid.SampledFrom([]time.Duration{d, most/2 + d/2}).Draw(t, "passes")))
}

func (k walker) moveOnePacket(t *rapid.T) {
	if len(k.Pending()) == 0 {
		return
	}
	m := k.Pending()[rapid.IntRange(0, len(k.Pending())-1).Draw(t, "pending")]
	if m.Verb == Deliver {
		m = m.As(rapid.SampledFrom([]Verb{Deliver, Repeat, Lose}).Draw(t, "fate"))
	}
	k.applyMoves(m)
}

// acquireAtOnce asks and delivers at once. A walk that only delivers at random seldom owns anything.
func (k walker) acquireAtOnce(t *rapid.T) {
	i := k.drawNode(t)
	k.deliverPending(i).applyMoves(Ask.On(i)).deliverPending(i)
}

func (k walker) moveNode(t *rapid.T) {
	i, verbs := k.drawNode(t), []Verb{Ask, Leave, Doubt, Restart, Reboot, Stop, Freeze, StepWall, SlowDisk}
	if i != 0 && k.cfg.Nodes[i].Name == k.cfg.Nodes[0].Name {
		verbs = append(verbs, Copy)
	}
	k.applyMoves(rapid.SampledFrom(verbs).Draw(t, "verb").On(i))
}

func (k walker) moveAuthority(t *rapid.T) {
	m := rapid.SampledFrom([]Verb{Force, StepStore, Accept, Dump, Restore, Raise}).Draw(t, "verb").Move()
	if m.Verb == StepStore {
		most := rapid.SampledFrom([]time.Duration{k.cfg.Rule.LockDelay / 4, k.cfg.MaxTTL, 2 * time.Hour}).Draw(t, "most")
		m.By = drawDuration(t, -most, most)
	}
	k.applyMoves(m)
}

// checkAcquirableAgain checks that the scope can be acquired again when all processes have ended, their time has
// passed, and a person has accepted what they left.
func (k walker) checkAcquirableAgain() {
	for _, m := range k.trace {
		if m.Verb == StepStore { // the authority refuses commands of nodes that are minutes ahead of it
			k.applyMoves(StepStore.By(-m.By))
		}
	}
	for range 3 { // the first rounds may meet an expiry pause
		k.applyMoves(Reboot.On(0), Reboot.On(1), Reboot.On(2))
		for _, m := range k.Pending() {
			if m.Verb == Deliver {
				k.applyMoves(m.As(Lose))
			}
		}
		k.applyMoves(Pass.By(5*time.Minute), Accept.Move(), Accept.Move()).startNode(0).applyMoves(Ask.On(0)).deliverPending(0)
		if len(k.Users()) > 0 {
			return
		}
	}
	require.Fail(k.t, "nobody can acquire the scope any more", Result{Trace: k.trace}.Story())
}

func TestI1_I2_I6_RandomWalksOverEveryTransition(t *testing.T) {
	used, rounds := 0, 1 // of a hundred walks each
	if isLongRun() {
		rounds = 20
	}
	walk := func(t *rapid.T) {
		cfg := anyConfig(t)
		k := walker{startIdle(newScript(t, cfg)).startNode(2), cfg}
		actions := k.actions()
		actions[""] = func(*rapid.T) { used += len(k.Users()) }
		t.Repeat(actions)
		k.checkAcquirableAgain()
	}
	for range rounds {
		rapid.Check(t, walk)
	}
	require.Greater(t, used, 100, "the walks hardly ever owned anything")
}

// State that package memo does not see would leak from one path into the next.
func TestOtherPathsLeaveNothingBehind(t *testing.T) {
	shared := startDumped(newScript(t, smallConfig())).World
	faults := []Move{Pass.By(tick), Force.Move(), Restore.Move(), Raise.Move(), StepStore.By(time.Hour), Leave.On(0), Ask.On(1), Restart.On(0)}
	rapid.Check(t, func(t *rapid.T) {
		used, fresh := &script{World: shared, t: t}, startDumped(newScript(t, smallConfig()))
		for range 20 {
			i := rapid.IntRange(0, len(used.Pending())+len(faults)-1).Draw(t, "move")
			used.applyMoves(append(used.Pending(), faults...)[i])
			fresh.applyMoves(append(fresh.Pending(), faults...)[i])
			require.Equal(t, fmt.Sprint(fresh.Pending(), fresh.Users()), fmt.Sprint(used.Pending(), used.Users()))
		}
	})
}
