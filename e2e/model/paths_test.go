package model_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "github.com/forgeyard/concurrency/e2e/model"
)

// waitAndAcquire lets time pass in which only node 1 reaches the authority. Then node 1 asks.
func (s *script) waitAndAcquire(ticks int) *script {
	for range ticks {
		s.applyMoves(Pass.By(tick)).deliverPending(1)
	}
	return s.applyMoves(Ask.On(1)).deliverPending(1)
}

// A dump from before a grant is restored. The holder lives, and the authority has never heard of it.
func TestFC98_LostGrantIsNotGivenAgainWhileItsHolderMayAct(t *testing.T) {
	s := startDumped(newScript(t, smallConfig())).applyMoves(Restore.Move())
	require.Equal(t, []int{0}, s.waitAndAcquire(1).Users())
	require.Equal(t, []int{1}, s.waitAndAcquire(3).Users())
}

// max_ttl is lowered while a session lives on with its longer ttl. After a restored dump, its
// lease is waited for all the same.
func TestFC98_ALoweredMaxTTLDoesNotShortenThePauseAfterACut(t *testing.T) {
	cfg := smallConfig()
	cfg.MaxTTL = 20 * time.Second
	cfg.Nodes[0].Budget.TTL = 20 * time.Second
	cfg.Nodes[0].Budget.Margin = 4 * time.Second
	s := startDumped(newScript(t, cfg)).applyMoves(Raise.By(smallConfig().MaxTTL), Restore.Move())
	require.Equal(t, []int{0}, s.waitAndAcquire(6).Users())
	require.Equal(t, []int{1}, s.waitAndAcquire(6).Users())
}

func TestALostGrantIsReclaimed(t *testing.T) {
	cfg := smallConfig()
	withRecovery(&cfg)
	require.Equal(t, []int{0}, startReclaiming(newScript(t, cfg)).deliverPending(0).deliverPending(1).Users())
}
