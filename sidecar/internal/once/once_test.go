package once_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/once"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
)

const boot = "boot-1"

const attemptID = "01JF8Z6M0000000000000ATT01"

// bench is one node whose sidecar can be restarted.
type bench struct {
	*once.Attempts
	resent    <-chan struct{} // closed by resendSignal
	t         *testing.T
	authority *sidecartest.Authority
	cache     *cache.Cache
	dir       string
	lock      lease.LockFile
	patience  time.Duration
	clock     skippingClock
	stop      func()
}

// skippingClock lets each new timer fire at once while skips is set.
type skippingClock struct {
	clock.Clock
	skips *atomic.Bool
}

func (c skippingClock) NewTimer(d time.Duration) clock.Timer {
	if c.skips.Load() {
		d = 0
	}
	return c.Clock.NewTimer(d)
}

func setup(t *testing.T) *bench {
	t.Helper()
	b := &bench{t: t, authority: sidecartest.StartAuthority(t), dir: t.TempDir(), lock: lease.LockFile{Device: 1, Inode: 2}, patience: 20 * time.Second}
	b.clock = skippingClock{Clock: clock.System(), skips: new(atomic.Bool)}
	b.run(boot)
	t.Cleanup(func() { b.stop() })
	return b
}

// resendSignal calls resent when the outcomes have been sent again, as they are at each start.
type resendSignal struct {
	*sidecartest.Authority
	resent func()
}

// Raised implements once.Authority.
func (s resendSignal) Raised(ctx context.Context, above epoch.Generation) (epoch.Generation, error) {
	if above != 0 {
		s.resent()
	}
	return s.Authority.Raised(ctx, above)
}

func (b *bench) run(bootID string) {
	b.t.Helper()
	var err error
	b.cache, _, err = cache.Open(cache.Config{Dir: b.dir, Now: time.Unix(1, 0)})
	require.NoError(b.t, err)
	resent := make(chan struct{})
	b.resent = resent
	authority := resendSignal{b.authority, sync.OnceFunc(func() { close(resent) })}
	b.Attempts, err = once.New(once.Config{
		Node:      "node-a",
		BootID:    bootID,
		Lock:      b.lock,
		Authority: authority,
		Cache:     b.cache,
		Clock:     b.clock,
		Log:       zaptest.NewLogger(b.t),
		Timeout:   b.patience,
	})
	require.NoError(b.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func(a *once.Attempts) { ended <- a.Run(ctx) }(b.Attempts)
	b.stop = func() {
		b.stop = func() {}
		cancel()
		require.NoError(b.t, <-ended)
		require.NoError(b.t, b.cache.Close())
	}
}

// restart is a restart of the sidecar; with another boot id, of the machine.
func (b *bench) restart(bootID string) {
	b.t.Helper()
	b.stop()
	b.run(bootID)
}

func name(key string) idempotency.Name {
	return idempotency.Name{Tenant: "acme", Operation: "deploy", Subject: "web", Key: key}
}

var digest = idempotency.Request{Method: "POST"}.Digest()

// begin asks to execute. It waits until the authority has heard of what was before.
func (b *bench) begin(key string) (idempotency.Answer, error) {
	return b.Begin(b.t.Context(), once.Request{Name: name(key), Digest: digest, Binding: node.Binding{PID: 7, StartTime: 8}})
}

func (b *bench) begins(key string, want idempotency.Code) idempotency.Record {
	b.t.Helper()
	a, err := b.begin(key)
	require.NoError(b.t, err)
	require.Equal(b.t, want, a.Code, a.Detail)
	if a.Record == nil {
		return idempotency.Record{}
	}
	return *a.Record
}

func (b *bench) other(key string) idempotency.Code {
	return b.authority.BeginKeyOnOtherNode(idempotency.Caller{Name: name(key), Digest: digest}).Code
}

func finding(r idempotency.Record, ref string) once.Finding {
	return once.Finding{Name: r.Name, Digest: r.Digest, Attempt: r.Attempt, Outcome: idempotency.Outcome{State: idempotency.Succeeded, Ref: ref}}
}

func (b *bench) completes(f once.Finding, want idempotency.Code) {
	b.t.Helper()
	a, err := b.Complete(b.t.Context(), f)
	require.NoError(b.t, err)
	require.Equal(b.t, want, a.Code, a.Detail)
}

func TestNothingBeginsWithoutTheAuthority(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.authority.SetSilent(true)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	_, err := b.Begin(ctx, once.Request{Name: name("k"), Digest: digest})
	require.ErrorIs(t, err, keeper.ErrUnreachable)
	require.False(t, b.Busy())
	b.authority.SetSilent(false)
	require.Equal(t, idempotency.Begun, b.other("k"))
	require.Equal(t, "node-b", b.begins("k", idempotency.Running).Node)
	require.False(t, b.Busy())

	require.NoError(t, b.cache.Close()) // as a disk that fails
	_, err = b.begin("k2")
	require.ErrorContains(t, err, "nothing was begun")
	require.Empty(t, b.authority.KeyRecord(name("k2")).State)
}

func TestFC66_AnAttemptThatIsAbandonedIsUnknownAtOnce(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r := b.begins("k", idempotency.Begun)
	require.Equal(t, idempotency.Running, b.other("k"))
	b.Abandon(r.Attempt, "its process ended")
	require.Equal(t, "its process ended", b.begins("k", idempotency.IsUnknown).Ref)
	require.Equal(t, idempotency.IsUnknown, b.other("k"))
	_, err := b.Complete(t.Context(), finding(r, "too late"))
	require.ErrorIs(t, err, once.ErrNoAttempt)
}

func TestI11_ARestartForgetsNoAttempt(t *testing.T) {
	t.Parallel()
	b := setup(t)
	runs, ended := b.begins("runs", idempotency.Begun), b.begins("ended", idempotency.Begun)
	b.authority.SetSilent(true)
	ctx, gone := context.WithCancel(t.Context())
	gone()
	_, err := b.Complete(ctx, finding(ended, "web-42"))
	require.ErrorIs(t, err, context.Canceled)
	b.restart(boot)
	require.Equal(t, []once.Bound{{Attempt: runs.Attempt, Binding: node.Binding{PID: 7, StartTime: 8}}}, b.Running())
	b.authority.SetSilent(false)
	require.Equal(t, "web-42", b.begins("ended", idempotency.Replayed).Ref)
	b.completes(finding(runs, "web-43"), idempotency.Completed)
	require.False(t, b.Busy())

	b.begins("machine", idempotency.Begun)
	b.restart("boot-2")
	require.Empty(t, b.Running())
	require.Equal(t, "the machine was restarted", b.begins("machine", idempotency.IsUnknown).Ref)
}

// TestAnOutcomeIsKeptUntilTheAuthorityIsBack: when its session was over meanwhile, it
// decides nothing, and is there for an operator to read.
func TestAnOutcomeIsKeptUntilTheAuthorityIsBack(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for key, want := range map[string]idempotency.Code{"in time": idempotency.Completed, "late": idempotency.Observed} {
		r := b.begins(key, idempotency.Begun)
		b.authority.SetSilent(true)
		b.clock.skips.Store(true)
		b.completes(finding(r, "web-42"), idempotency.Kept)
		b.clock.skips.Store(false)
		if want == idempotency.Observed {
			b.authority.ExpireSession()
		}
		b.authority.SetSilent(false)
		b.completes(finding(r, "web-42"), want)
		require.Equal(t, want == idempotency.Observed, b.authority.KeyRecord(r.Name).Late != nil)
	}
}

// TestWhatNobodyWasToldOfIsTakenBack: the authority has recorded an execution, and its response was
// lost, or its caller, or the sidecar.
func TestWhatNobodyWasToldOfIsTakenBack(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.patience = 500 * time.Millisecond
	b.restart(boot)
	b.authority.DropKeyResponses(true)
	_, err := b.begin("answer")
	require.ErrorIs(t, err, keeper.ErrUnreachable)
	b.patience = 20 * time.Second
	b.restart(boot)
	b.authority.DropKeyResponses(false)
	b.begins("answer", idempotency.Begun)

	require.NoError(t, b.cache.PutAttempt(cache.Attempt{ID: attemptID, Name: name("sidecar"), Digest: digest, BootID: boot}))
	_, err = b.authority.BeginKey(t.Context(), idempotency.BeginRequest{Name: name("sidecar"), Digest: digest, Attempt: attemptID})
	require.NoError(t, err)
	b.restart(boot)
	b.begins("sidecar", idempotency.Begun)
}

// TestWhatNobodyWasToldOfIsTakenBackInTheNextSession: the sidecar was away for so long that it
// gets another session. A copy of its data directory does not prove that nobody was told.
func TestWhatNobodyWasToldOfIsTakenBackInTheNextSession(t *testing.T) {
	t.Parallel()
	ended, revoked := (*sidecartest.Authority).ExpireSession, (*sidecartest.Authority).RevokeSession
	for what, tc := range map[string]struct {
		end  func(*sidecartest.Authority)
		boot string
		lock uint64
		want idempotency.Code
	}{
		"ended":                          {ended, boot, 2, idempotency.Begun},
		"revoked":                        {revoked, boot, 2, idempotency.Begun},
		"ended, the machine restarts":    {ended, "boot-2", 2, idempotency.IsUnknown},
		"revoked, the machine restarts":  {revoked, "boot-2", 2, idempotency.Running},
		"ended, the directory is a copy": {ended, boot, 3, idempotency.IsUnknown},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			require.NoError(t, b.cache.PutAttempt(cache.Attempt{ID: attemptID, Name: name("k"), Digest: digest, BootID: boot, Lock: b.lock}))
			_, err := b.authority.BeginKey(t.Context(), idempotency.BeginRequest{Name: name("k"), Digest: digest, Attempt: attemptID})
			require.NoError(t, err)
			b.stop()
			b.authority.ChangeNonce()
			tc.end(b.authority)
			b.lock.Inode = tc.lock
			b.run(tc.boot)
			b.begins("k", tc.want)
		})
	}
}

func TestI7_ARepeatedOutcomeIsAnsweredLikeTheFirst(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r := b.begins("k", idempotency.Begun)
	bad := finding(r, "web-42")
	bad.Rerun = true
	_, err := b.Complete(t.Context(), bad)
	require.ErrorContains(t, err, `outcome "succeeded": must be failed-terminal with rerun`)
	for range 2 {
		b.completes(finding(r, "web-42"), idempotency.Completed)
	}
	_, err = b.Complete(t.Context(), finding(r, "web-43"))
	require.ErrorIs(t, err, once.ErrNoAttempt)
	other := finding(r, "web-42")
	other.Attempt = "A"
	_, err = b.Complete(t.Context(), other)
	require.ErrorIs(t, err, once.ErrNoAttempt)
	a, err := b.Inspect(t.Context(), r.Name, r.Digest)
	require.NoError(t, err)
	require.Equal(t, "web-42", a.Record.Ref)
}

// TestFC51_AnOutcomeSurvivesACutOfHistory in which its beginning was lost.
func TestFC51_AnOutcomeSurvivesACutOfHistory(t *testing.T) {
	t.Parallel()
	b := setup(t)
	<-b.resent // else it would tell the restored authority of both attempts
	backup := b.authority.TakeBackup()
	r, taken := b.begins("k", idempotency.Begun), b.begins("taken", idempotency.Begun)
	backup.RestoreUnnoticed()
	b.completes(finding(r, "web-42"), idempotency.Completed)
	require.Equal(t, "web-42", b.begins("k", idempotency.Replayed).Ref)
	require.Equal(t, idempotency.Begun, b.other("taken"))
	b.completes(finding(taken, "web-42"), idempotency.NotOwner)
}

// TestFC51_WhatRunsIsNotBegunElsewhereAfterACut: the authority has lost the beginning, and hears
// of it again before it lets another node begin.
func TestFC51_WhatRunsIsNotBegunElsewhereAfterACut(t *testing.T) {
	t.Parallel()
	b := setup(t)
	backup := b.authority.TakeBackup()
	r := b.begins("k", idempotency.Begun)
	backup.Restore()
	require.Eventually(t, func() bool { return b.authority.KeyRecord(r.Name).Attempt == r.Attempt }, time.Minute, time.Millisecond)
	require.Equal(t, idempotency.Running, b.other("k"))
	b.completes(finding(r, "web-42"), idempotency.Completed)
	b.begins("new", idempotency.Rejected)
	b.authority.EndRestorePause()
	b.begins("new", idempotency.Begun)
	require.Equal(t, "web-42", b.begins("k", idempotency.Replayed).Ref)
}

// TestFC51_AnOutcomeThatTheAuthorityHadIsReportedAgain after a cut, also by the next process.
func TestFC51_AnOutcomeThatTheAuthorityHadIsReportedAgain(t *testing.T) {
	t.Parallel()
	b := setup(t)
	backup := b.authority.TakeBackup()
	for i, key := range []string{"first", "second"} {
		b.completes(finding(b.begins(key, idempotency.Begun), "web-42"), idempotency.Completed)
		killed := b.begins(key+" killed", idempotency.Begun)
		b.Abandon(killed.Attempt, "its process ended")
		b.begins(key+" killed", idempotency.IsUnknown)
		b.stop()
		backup.Restore()
		b.run(boot)
		for _, key := range []string{"first", "second"}[:i+1] {
			require.Eventually(t, func() bool { return b.authority.KeyRecord(name(key+" killed")).State == idempotency.Unknown }, time.Minute, time.Millisecond)
			require.Equal(t, idempotency.Replayed, b.other(key))
		}
		b.authority.EndRestorePause()
	}
	require.False(t, b.Busy())
}

func TestReportedOutcomesAreKeptWithinBounds(t *testing.T) {
	t.Parallel()
	b := setup(t)
	now := time.Now()
	for i, age := range []time.Duration{25 * time.Hour, 23 * time.Hour} {
		require.NoError(t, b.cache.Report(cache.Reported{At: now.Add(-age), ID: fmt.Sprint(i), Name: name("old"), Digest: digest}, nil))
	}
	kept := func(n int, oldest string) {
		t.Helper()
		b.restart(boot)
		b.completes(finding(b.begins(fmt.Sprint("of ", n), idempotency.Begun), "web-42"), idempotency.Completed)
		got, err := b.cache.Reported()
		require.NoError(t, err)
		require.Len(t, got, n)
		require.Equal(t, oldest, got[0].ID)
	}
	kept(2, "1")
	for i := range 499 {
		require.NoError(t, b.cache.Report(cache.Reported{At: now.Add(-time.Hour), ID: fmt.Sprintf("x%03d", i), Name: name("x"), Digest: digest}, nil))
	}
	kept(500, "x001")
}
