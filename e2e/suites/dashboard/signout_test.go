package dashboard_test

import (
	"io"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestSignOut_EndsACopyOfTheCookie(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	user := s.signInAs("developer")
	site, err := url.Parse(user.Base)
	require.NoError(t, err)
	copied := s.newVisitor()
	copied.HTTP.Jar.SetCookies(site, user.HTTP.Jar.Cookies(site))
	stream, err := copied.HTTP.Get(copied.Base + "/events")
	require.NoError(t, err)
	defer stream.Body.Close()
	require.Equal(t, http.StatusOK, stream.StatusCode)

	user.press(user.open("/legend"), "Sign out")

	events, err := io.ReadAll(stream.Body)
	require.NoError(t, err)
	require.Contains(t, string(events), "event: ended")
	require.Equal(t, "/sign-in", copied.open("/").URL.Path)
	copied.HTTP.CloseIdleConnections()
	require.NoError(t, s.Authority.Stop())
	require.NoError(t, s.Authority.Resurrect(t.Context()))
	require.Equal(t, "/sign-in", copied.open("/").URL.Path)
}
