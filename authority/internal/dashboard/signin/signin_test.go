package signin_test

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/signin"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
)

const token = "a-token-of-the-team"

type bench struct {
	*signin.Sessions
	users *access.Users
	clock *clocktest.Manual
	store *fakeSignOuts
}

func setup(t *testing.T) bench {
	sum := access.Hash(token)
	read := access.Grant{Roles: []access.Role{access.Read}, Tenants: []string{"acme"}}
	users, err := access.NewUsers(nil)
	require.NoError(t, err)
	require.NoError(t, users.Replace(access.Directory{
		Tokens: []access.Token{{Name: "oncall-1", SHA256: hex.EncodeToString(sum[:]), Roles: read.Roles, Tenants: read.Tenants}},
		Groups: []access.Member{{Name: "sre", Grants: []access.Grant{read}}},
	}))
	b := bench{users: users, clock: clocktest.New(time.Unix(2e9, 0))}
	b.store = &fakeSignOuts{sessions: map[string]bool{}}
	b.Sessions, err = signin.New(users, b.store, []byte("the receipt key"), b.clock)
	require.NoError(t, err)
	return b
}

// next is the request that a browser sends after this response.
func next(w *httptest.ResponseRecorder, target string) *http.Request {
	r := httptest.NewRequest(http.MethodGet, target, nil)
	for _, c := range w.Result().Cookies() {
		r.AddCookie(c)
	}
	return r
}

func (b bench) signedIn(t *testing.T) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	_, err := b.BeginWithToken(w, token, true)
	require.NoError(t, err)
	s, ok := b.Of(next(w, "/"))
	require.True(t, ok)
	require.Equal(t, "oncall-1", s.User.Name)
	return w
}

func TestTheCookieHidesItsToken(t *testing.T) {
	b := setup(t)
	w := b.signedIn(t)
	c := w.Result().Cookies()[0]
	require.True(t, c.HttpOnly && c.Secure && c.SameSite == http.SameSiteLaxMode)
	sealed, err := base64.RawURLEncoding.DecodeString(c.Value)
	require.NoError(t, err)
	require.False(t, json.Valid(sealed))
	require.NotContains(t, string(sealed), token)

	other, err := signin.New(b.users, b.store, []byte("the key of another authority"), b.clock)
	require.NoError(t, err)
	_, ok := other.Of(next(w, "/"))
	require.False(t, ok)
}

func TestASessionEndsWithItsToken(t *testing.T) {
	b := setup(t)
	w := b.signedIn(t)
	require.NoError(t, b.users.Replace(access.Directory{}))
	_, ok := b.Of(next(w, "/"))
	require.False(t, ok)
}

func TestASessionExpires(t *testing.T) {
	b := setup(t)
	w := b.signedIn(t)
	b.clock.Advance(signin.Lifetime)
	_, ok := b.Of(next(w, "/"))
	require.False(t, ok)
}
