package chaos_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Figures of a run. Sessions have a short ttl, so that a minute holds many
// lives of a lease.
const (
	authorities = 2
	sidecars    = 3
	ttl         = 3 * time.Second // a holder goes on for longer than a new primary needs
	uncertain   = 1200 * time.Millisecond
	margin      = 600 * time.Millisecond
	lockDelay   = 1500 * time.Millisecond
	maxTTL      = 3 * time.Second
	sweep       = 300 * time.Millisecond
	warmUp      = 3 * time.Second
)

// fault is one entry of the plan.
type fault struct {
	At, For time.Duration
	Kind    string
	Target  int           // of the kind's own targets
	Size    time.Duration // of a delay or a step of the clock
}

// String is a line of the printed plan.
func (f fault) String() string {
	return fmt.Sprintf("%7.2fs %-16s target %d for %s size %s", f.At.Seconds(), f.Kind, f.Target, f.For.Round(time.Millisecond), f.Size.Round(time.Millisecond))
}

// common faults may come at any time. Their weight is their number here.
var common = []string{
	"kill-authority", "kill-authority", "stop-authority", "kill-sidecar", "kill-sidecar", "stop-sidecar", "stop-sidecar",
	"drop-to", "drop-from", "drop-both", "drop-both", "delay", "lose-db-answer", "lose-db-answer", "lose-node-answer",
	"dead-db-connections", "dead-node-connections", "freeze-job", "freeze-container",
	"clock-step", "clock-step", "restart-postgres", "stop-postgres", "damage-file", "disk-full", "stutter", "slow-disk", "slow-disk",
}

// cuts take something from the history of the store. They come in turns.
var cuts = []string{"promote", "restore", "restore-copy", "restore-copy-restart"}

// longRun is the length from which on each kind of fault must occur.
const longRun = 10 * time.Minute

// selectKinds returns the kinds that begin with one of the words in only, which are separated by
// commas. An empty text selects all.
func selectKinds(kinds []string, only string) []string {
	return slices.DeleteFunc(slices.Clone(kinds), func(kind string) bool {
		return !slices.ContainsFunc(strings.Split(only, ","), func(word string) bool { return strings.HasPrefix(kind, word) })
	})
}

// planFaults makes the schedule of a seed: the seed alone decides it. only is as for selectKinds.
func planFaults(seed uint64, length time.Duration, only string) []fault {
	rng := rand.New(rand.NewPCG(seed, 1))
	between := func(low, high time.Duration) time.Duration { return low + time.Duration(rng.Int64N(int64(high-low))) }
	var out []fault
	kinds, every := selectKinds(common, only), 40*time.Second
	if len(kinds) == 0 {
		every = 12 * time.Second
	}
	// Kinds are dealt like cards, so that none stays away for long.
	var deck []string
	decks := 0
	for at := warmUp; len(kinds) > 0 && at < length-4*time.Second; at += between(700*time.Millisecond, 3*time.Second) {
		if len(deck) == 0 {
			deck, decks = slices.Clone(kinds), decks+1
			rng.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
		}
		f := fault{At: at, For: between(ttl/8, 2*ttl), Kind: deck[0], Target: rng.IntN(6)}
		deck = deck[1:]
		switch f.Kind {
		case "delay", "slow-disk":
			f.Size = between(20*time.Millisecond, 700*time.Millisecond)
		case "clock-step":
			f.Size = between(-time.Hour, time.Hour)
		case "dead-db-connections", "dead-node-connections": // for longer than anybody waits for an answer
			f.For += ttl
		case "freeze-job", "freeze-container": // by cgroup version 1 and 2 in turns
			f.Target = f.Target%sidecars + decks%2*sidecars
		}
		out = append(out, f)
	}
	kinds = selectKinds(cuts, only)
	for i, at := 0, every/2; len(kinds) > 0 && at < length-15*time.Second; i, at = i+1, at+every {
		kind := kinds[(uint64(i)+seed)%uint64(len(kinds))]
		out = append(out, fault{At: at, For: between(500*time.Millisecond, 2500*time.Millisecond), Kind: kind})
	}
	out = append(out, planTargetedFaults(seed, length, only)...)
	slices.SortStableFunc(out, func(a, b fault) int { return int(a.At - b.At) })
	return out
}

// countFaults returns how often each kind occurred, and those that should have occurred and did not.
func countFaults(faults []fault, only string) (counts, missing []string) {
	of := map[string]int{}
	for _, f := range faults {
		of[f.Kind]++
	}
	for _, kind := range slices.Compact(slices.Sorted(slices.Values(selectKinds(slices.Concat(common, cuts, aimed), only)))) {
		counts = append(counts, fmt.Sprintf("%s %d", kind, of[kind]))
		if of[kind] == 0 {
			missing = append(missing, kind)
		}
	}
	return counts, missing
}

func TestEachKindOfFaultOccursInTenMinutes(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		_, missing := countFaults(planFaults(seed+1, longRun, ""), "")
		require.Empty(t, missing, "seed %d", seed+1)
	}
}

func TestAPlanMayBeLimitedToSomeKinds(t *testing.T) {
	t.Parallel()
	for _, f := range planFaults(1, time.Minute, "restore-copy,stop-") {
		require.Regexp(t, "^(restore-copy|stop-)", f.Kind)
	}
	require.NotEmpty(t, planFaults(1, time.Minute, "restore-copy"))
	require.Empty(t, planFaults(1, time.Minute, "no-such-fault"))
}
