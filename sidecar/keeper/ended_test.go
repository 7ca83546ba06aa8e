package keeper_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

var succeeded = node.Ending{Succeeded: true}

// releaseOnFullDisk begins to release a hold with ordinal 42. finish lets the authority respond.
func (b *bench) releaseOnFullDisk() (key ownership.Key, finish func(lease.Code) error) {
	r := b.request()
	r.Ordinal = 42
	key, _ = b.own(r)
	b.keeper.FailWrites(errors.New("no space left on device"))
	released := make(chan error, 1)
	go func() {
		_, err := b.keeper.Release(b.t.Context(), key, succeeded)
		released <- err
	}()
	sent := b.link.next(releases)
	return key, func(code lease.Code) error {
		sent.answer(lease.Answer{Code: code, Version: b.at()})
		return <-released
	}
}

func (b *bench) retryRelease(key ownership.Key) error {
	ended, err := b.keeper.FindEnded(b.t.Context(), key, b.request().UID)
	require.NoError(b.t, err)
	_, err = b.keeper.ReplayRelease(b.t.Context(), ended, succeeded)
	return err
}

func (b *bench) hasStoredSuccess() bool {
	stored, err := b.cache.Load()
	require.NoError(b.t, err)
	return len(stored.Results) == 1 && stored.Results[0].Ordinal == 42
}

func TestFC38_ARetriedReleaseSucceedsOnlyWhenItsSuccessIsStored(t *testing.T) {
	t.Parallel()
	for _, code := range []lease.Code{lease.Done, lease.AlreadyEnded} {
		t.Run(string(code), func(t *testing.T) {
			b := setup(t)
			key, finish := b.releaseOnFullDisk()
			require.ErrorIs(t, finish(code), keeper.ErrSuccessNotStored)
			require.ErrorIs(t, b.retryRelease(key), keeper.ErrSuccessNotStored)
			b.keeper.AllowWrites()
			require.NoError(t, b.retryRelease(key))
			require.True(t, b.hasStoredSuccess())
		})
	}
}

func TestFC38_ARetriedReleaseStoresTheSuccessOfAScopeThatStillDrains(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r := b.both()
	r.Ordinal = 42
	notices, key, _ := b.grantedBoth(r)
	b.claim()
	b.claim()
	owned := b.heard(notices, func(n node.Notice) bool { return n.State == ownership.Owned })
	defer b.admitted(owned.More[0].Key).Done()
	b.keeper.FailWrites(errors.New("no space left on device"))
	go func() { _, _ = b.keeper.Release(t.Context(), key, succeeded) }()
	b.done(b.link.next(releases))
	b.eventually(func() bool { _, err := b.keeper.FindEnded(t.Context(), key, r.UID); return err == nil }, "the first hold has not ended")
	require.ErrorIs(t, b.retryRelease(key), keeper.ErrSuccessNotStored)
	b.keeper.AllowWrites()
	require.NoError(t, b.retryRelease(key))
	stored, err := b.cache.Load()
	require.NoError(t, err)
	require.True(t, slices.ContainsFunc(stored.Holds, func(h node.HoldRecord) bool { return h.Scope == database(t) && h.Succeeded }))
}

// The next process replays the release from the stored end.
func TestFC38_TheEndOfAHoldIsStoredWithItsSuccess(t *testing.T) {
	t.Parallel()
	b := setup(t)
	_, finish := b.releaseOnFullDisk()
	b.keeper.AllowWrites()
	_ = finish(lease.AlreadyEnded) // its own write may have come before or after AllowWrites
	b.eventually(func() bool {
		ended, err := b.cache.LoadEnded()
		require.NoError(t, err)
		return len(ended) == 1
	}, "the end is not stored")
	require.True(t, b.hasStoredSuccess())
}
