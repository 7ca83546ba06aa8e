package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// startWork returns a hold whose caller does work.
func startWork(t *testing.T, supervised bool) (*bench, ownership.Key, lease.Lease) {
	b := setup(t)
	key, l := b.own()
	b.step(node.Attach{Hold: key, Binding: node.Binding{Stream: true, Work: "deploy", PID: 4711, StartTime: 1, Supervised: supervised}})
	return b, key, l
}

func TestI5_ACommandIsKilledBetweenItsDeadlineAndTheExpiryOfItsLease(t *testing.T) {
	t.Parallel()
	b, key, l := startWork(t, true)
	b.force(l)
	b.advance(b.term(key).Deadline.Sub(b.now.Boot))
	require.Zero(t, b.kills, "its caller does that")
	b.advance(b.cfg.Budget.Margin - time.Nanosecond)
	require.Equal(t, 1, b.kills)
}

func TestI5_ARestartDoesNotPutOffTheKillOfACommand(t *testing.T) {
	t.Parallel()
	b, _, l := startWork(t, true)
	b.force(l)
	b.beat()
	b.restart()
	require.Equal(t, 1, b.kills)
}

func TestNothingIsKilledButALiveSupervisedCommand(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		supervised bool
		then       func(*bench, ownership.Key)
	}{
		"the work of a controller": {false, func(*bench, ownership.Key) {}},
		"its caller has ended it":  {true, func(b *bench, key ownership.Key) { b.step(node.Silent{Hold: key}) }},
		"a pid of another boot":    {true, func(b *bench, _ ownership.Key) { b.cfg.BootID += "2"; b.restart() }},
	} {
		b, key, l := startWork(t, c.supervised)
		b.force(l)
		c.then(b, key)
		b.advance(time.Hour)
		require.Zero(t, b.kills, name)
	}
}
