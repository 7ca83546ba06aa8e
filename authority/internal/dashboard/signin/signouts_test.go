package signin_test

import (
	"context"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/signin"
	"github.com/forgeyard/concurrency/authority/store"
)

type fakeSignOuts struct {
	sessions map[string]bool
	err      error
	lookups  int
}

func (f *fakeSignOuts) PutSignOut(_ context.Context, session string, _ time.Time) error {
	f.sessions[session] = f.err == nil
	return f.err
}

func (f *fakeSignOuts) HasSignOut(_ context.Context, session string) (bool, error) {
	f.lookups++
	return f.sessions[session] && f.err == nil, f.err
}

// newReplica shares the key and the store of b.
func (b bench) newReplica(t *testing.T) bench {
	var err error
	b.Sessions, err = signin.New(b.users, b.store, []byte("the receipt key"), b.clock)
	require.NoError(t, err)
	return b
}

func (b bench) accepts(browser *httptest.ResponseRecorder) bool {
	_, ok := b.Of(next(browser, "/"))
	return ok
}

func (b bench) signOut(browser *httptest.ResponseRecorder) error {
	return b.End(httptest.NewRecorder(), next(browser, "/sign-out"))
}

func TestEnd_RefusesACopyOnEveryReplica(t *testing.T) {
	b := setup(t)
	other := b.newReplica(t)
	browser := b.signedIn(t)
	secondBrowser := b.signedIn(t)
	require.True(t, other.accepts(browser))

	require.NoError(t, b.signOut(browser))

	for name, replica := range map[string]bench{"the same": b, "another": other, "restarted": b.newReplica(t)} {
		t.Run(name, func(t *testing.T) {
			require.False(t, replica.accepts(browser))
			require.True(t, replica.accepts(secondBrowser))
		})
	}
}

func TestOfStream_NoticesASignOutWithFewLookups(t *testing.T) {
	b := setup(t)
	browser := b.signedIn(t)
	require.NoError(t, b.newReplica(t).signOut(browser))
	before := b.store.lookups
	b.OfStream(next(browser, "/events"))
	require.Equal(t, before, b.store.lookups)

	b.clock.Advance(signin.StreamRecheck)
	_, ok := b.OfStream(next(browser, "/events"))
	require.False(t, ok)
}

func TestOf_AcceptsOnlyKnownSessionsWhileTheStoreFails(t *testing.T) {
	b := setup(t)
	known := b.signedIn(t)
	unknown := b.newReplica(t).signedIn(t)
	b.store.err = store.ErrUnavailable

	require.True(t, b.accepts(known))
	require.False(t, b.accepts(unknown))
	require.True(t, b.accepts(b.signedIn(t)))

	require.ErrorIs(t, b.signOut(known), store.ErrUnavailable)
	b.store.err = nil
	require.False(t, b.accepts(known))
}

func TestEndRemoved_OutlastsTheReturnOfTheToken(t *testing.T) {
	b := setup(t)
	browser := b.signedIn(t)
	require.NoError(t, b.EndRemoved(t.Context()))
	require.True(t, b.accepts(browser), "its user is still there")

	require.NoError(t, b.users.Replace(access.Directory{}))
	require.NoError(t, b.EndRemoved(t.Context()))
	b.users = setup(t).users
	require.False(t, b.newReplica(t).accepts(browser))
}
