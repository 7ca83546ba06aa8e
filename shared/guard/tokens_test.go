package guard_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/guardtest"
)

// newHeader takes tokens in the format of guard.HeaderFurther, with only the name of each scope.
func newHeader(first string, further ...string) http.Header {
	const prefix = "acme/environment:"
	h := http.Header{}
	fields := strings.Split(prefix+first, ";")
	for i, name := range []string{guard.HeaderScope, guard.HeaderToken, guard.HeaderLease, guard.HeaderSlot, guard.HeaderSignature} {
		if fields[i] != "" {
			h.Set(name, fields[i])
		}
	}
	if len(further) > 0 {
		h.Set(guard.HeaderFurther, prefix+strings.Join(further, " "+prefix))
	}
	return h
}

func parseTokens(t *testing.T, first string, further ...string) []guard.Token {
	t.Helper()
	tokens, err := guard.ReadTokens(newHeader(first, further...))
	require.NoError(t, err)
	return tokens
}

// newWriter returns a function that writes to one guarded handler, and returns the status.
func newWriter(checks ...guard.Check) func(first string, further ...string) int {
	accept := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	handler := guard.Handler(guard.New(guard.NewMemory()), accept, nil, checks...)
	return func(first string, further ...string) int {
		r := httptest.NewRequest(http.MethodPut, "/", nil)
		r.Header = newHeader(first, further...)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		return w.Code
	}
}

func TestTokens_OneStaleTokenRefusesTheWrite(t *testing.T) {
	t.Parallel()
	write := newWriter()
	require.Equal(t, 200, write("a;5;A;;", "b;5;B;;", "c;5;C;1,3;"))
	require.Equal(t, 412, write("a;9;X;;", "b;4;Y;;", "c;9;Z;1;"))
	require.Equal(t, 412, write("b;4;Y;;", "a;9;X;;"))
	require.Equal(t, 412, write("a;9;X;;", "b;5;Y;;"), "another lease had this token")
	require.Equal(t, 412, write("a;9;X;;", "c;4;Z;2,3;"), "one slot was granted again")
	require.Equal(t, 412, write("a;8;X;;", "a;9;Y;;"), "one key has two tokens")
	require.Equal(t, 412, write("a;9;Y;;", "a;8;X;;"), "one key has two tokens")
	require.Equal(t, 200, write("c;5;C;1,3;", "b;5;B;;", "a;5;A;;"), "no refusal has stored a token")
	require.Equal(t, 200, write("c;5;C;1,3;", "c;2;D;;", "c;3;E;2;"), "leases of other slots")
}

func TestTokens_AFurtherOneThatACheckRejectsIsIgnored(t *testing.T) {
	t.Parallel()
	authority := guardtest.NewAuthority(t)
	sign := func(text string) string {
		token := parseTokens(t, text)[0]
		return text + authority.SignToken(token.Keys, token.Mark)
	}
	rejectX := func(h http.Header, _ []guard.Key, _ guard.Mark) error {
		if h.Get(guard.HeaderLease) == "X" {
			return errors.New("not this lease")
		}
		return nil
	}
	write := newWriter(authority.Check, rejectX)
	first := sign("a;5;A;;")
	require.Equal(t, 200, write(first, sign("b;5;B;;")))
	for _, untrusted := range []string{"b;9;C;;", "b;9;C;;forged", "b;1;C;;forged", sign("b;9;X;;")} {
		require.Equal(t, 200, write(first, untrusted), untrusted)
		require.Equal(t, 403, write(untrusted, first), untrusted)
		require.Equal(t, 412, write(first, untrusted, sign("b;4;D;;")), untrusted)
		require.Equal(t, 200, write(sign("b;5;B;;")), "%s was stored", untrusted)
	}
}

func TestTokens_AMalformedFurtherOneIsRefused(t *testing.T) {
	t.Parallel()
	write := newWriter()
	tooLong := "b;5;B;;" + strings.Repeat("x", guard.MaxFurtherBytes)
	for _, further := range []string{"b;5;B", "b;5;B;;;", ";5;B;;", "b;;B;;", "b;0;B;;", "b;5;;;", "b;5;B;3,1;", tooLong} {
		require.Equal(t, 400, write("a;5;A;;", further), "%.20s", further)
	}
	twice := newHeader("a;5;A;;", "b;5;B;;")
	twice.Add(guard.HeaderFurther, "acme/environment:c;5;C;;")
	_, err := guard.ReadTokens(twice)
	require.ErrorIs(t, err, guard.ErrMalformed)
}

func TestReadScopeTokens_IgnoresOtherScopes(t *testing.T) {
	t.Parallel()
	prod := key(t, 0).Scope
	check := func(h http.Header, _ []guard.Key, _ guard.Mark) error {
		if h.Get(guard.HeaderSignature) != "good" {
			return errors.New("bad signature")
		}
		return nil
	}
	tokens, err := guard.ReadScopeTokens(newHeader("a;1;A;;bad", "prod;2;B;1;good", "b;3;C;;good", "prod;4;D;2;good"), prod, check)
	require.NoError(t, err)
	require.Equal(t, parseTokens(t, "prod;2;B;1;", "prod;4;D;2;"), tokens)
	_, err = guard.ReadScopeTokens(newHeader("a;1;A;;good", "prod;2;B;;"), prod, check)
	require.ErrorIs(t, err, guard.ErrUntrusted)
	_, err = guard.ReadScopeTokens(newHeader("a;1;A;;good", "b;2;B;;good"), prod, check)
	require.ErrorIs(t, err, guard.ErrNoToken)
}

// startWrite returns when the write has ended or waits. Call it in a bubble of synctest.
func startWrite(t *testing.T, g *guard.Guard, first string, further ...string) <-chan error {
	tokens := parseTokens(t, first, further...)
	result := make(chan error, 1)
	go func() {
		_, leave, err := g.HoldTokens(t.Context(), tokens)
		if err == nil {
			leave()
		}
		result <- err
	}()
	synctest.Wait()
	return result
}

func TestHoldTokens_OppositeOrdersDoNotDeadlock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := guard.New(guard.NewMemory())
		held, leave, err := g.HoldTokens(t.Context(), parseTokens(t, "a;1;A;;", "b;9;B;;"))
		require.NoError(t, err)
		one := startWrite(t, g, "a;1;A;;", "b;9;B;;")
		other := startWrite(t, g, "b;9;B;;", "a;1;A;;")
		require.NoError(t, held.Err(), "the epochs of two scopes are not compared")
		leave()
		require.NoError(t, <-one)
		require.NoError(t, <-other)
	})
}

func TestHoldTokens_ANewerHolderOfAnyScopeOvertakesAWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := guard.New(guard.NewMemory())
		held, leave, err := g.HoldTokens(t.Context(), parseTokens(t, "b;9;B;;", "c;1;C;;"))
		require.NoError(t, err)

		waiting := startWrite(t, g, "b;9;B;;", "a;1;A;;")
		require.NoError(t, <-startWrite(t, g, "a;2;D;;"), "the holder of a does not wait for b")
		require.ErrorIs(t, <-waiting, guard.ErrStale)

		newer := startWrite(t, g, "c;2;E;;")
		require.ErrorIs(t, context.Cause(held), guard.ErrOvertaken)
		leave()
		require.NoError(t, <-newer)
	})
}
