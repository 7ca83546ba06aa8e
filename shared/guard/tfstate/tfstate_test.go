package tfstate_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/guardtest"
	"github.com/forgeyard/concurrency/shared/guard/tfstate"
	"github.com/forgeyard/concurrency/shared/scope"
)

const prod = "acme/infra-env:prod"

// server is a backend that can be restarted.
type server struct {
	*httptest.Server
	path     string
	backend  *tfstate.Backend
	conflict atomic.Int64
}

func serve(t testing.TB) *server {
	t.Helper()
	s := &server{path: filepath.Join(t.TempDir(), "states.db")}
	s.open(t)
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.backend.ServeHTTP(w, r) }))
	t.Cleanup(func() { s.Close(); s.backend.Close() })
	return s
}

func (s *server) open(t testing.TB) {
	var err error
	s.backend, err = tfstate.Open(s.path, func(error) { s.conflict.Add(1) })
	require.NoError(t, err)
}

func (s *server) restart(t testing.TB) {
	require.NoError(t, s.backend.Close())
	s.open(t)
}

// call sends what Terraform would, under a lease.
func (s *server) call(ctx context.Context, method, target, body string, keys []guard.Key, m guard.Mark) (int, string, error) {
	r, err := http.NewRequestWithContext(ctx, method, s.URL+"/"+target, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	if len(keys) > 0 {
		guard.SetHeader(r.Header, keys, m)
	}
	resp, err := s.Client().Do(r)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}

func state(serial int64, by string) string {
	return fmt.Sprintf(`{"serial": %d, "lineage": "x", "by": %q}`, serial, by)
}

// The state is written in the transaction that checks the token, so that nothing
// can be run between the two.
func TestConformance(t *testing.T) {
	t.Parallel()
	guardtest.Run(t, func(t *testing.T) guardtest.Subject {
		s := serve(t)
		var serial atomic.Int64
		return guardtest.Subject{
			Write: func(ctx context.Context, keys []guard.Key, m guard.Mark, write func() error) error {
				status, text, err := s.call(ctx, "POST", keys[0].Scope.String(), state(serial.Add(1), m.Lease), keys, m)
				if err != nil {
					return err
				}
				if status == http.StatusOK {
					return write()
				}
				var problem struct{ Code, Detail string }
				if err := json.Unmarshal([]byte(text), &problem); err != nil {
					return errors.New(text)
				}
				return guard.Refused(problem.Code, problem.Detail)
			},
			Restart:  func() { s.restart(t) },
			Reported: func() int { return int(s.conflict.Load()) },
			Before:   true,
		}
	})
}

// lease is how the tests below speak to a server.
type lease struct {
	t *testing.T
	s *server
	m guard.Mark
}

func (l lease) expect(status int, method, query, body string) string {
	l.t.Helper()
	s, err := scope.Parse(prod)
	require.NoError(l.t, err)
	got, text, err := l.s.call(context.Background(), method, prod+query, body, []guard.Key{{Scope: s}}, l.m)
	require.NoError(l.t, err)
	require.Equal(l.t, status, got, text)
	return text
}

func leases(t *testing.T, s *server) (a, b lease) {
	return lease{t, s, guard.Mark{Epoch: 7, Lease: "A"}}, lease{t, s, guard.Mark{Epoch: 9, Lease: "B"}}
}

// TestFC60_APausedApplyCannotOverwriteTheState, nor delete it, nor touch the lock
// of the run that came after it.
func TestFC60_APausedApplyCannotOverwriteTheState(t *testing.T) {
	t.Parallel()
	s := serve(t)
	a, b := leases(t, s)
	a.expect(200, "LOCK", "", `{"ID": "a"}`)
	a.expect(200, "POST", "?ID=a", state(1, "a"))
	b.expect(200, "LOCK", "", `{"ID": "b"}`)
	b.expect(200, "POST", "?ID=b", state(2, "b"))
	for method, body := range map[string]string{"POST": state(3, "a"), "DELETE": "", "LOCK": `{"ID": "a"}`, "UNLOCK": `{"ID": "b"}`} {
		require.Contains(t, a.expect(412, method, "?ID=a", body), "token 7 of acme/infra-env:prod is below 9")
	}
	s.restart(t)
	require.Equal(t, state(2, "b"), b.expect(200, "GET", "", ""))
	b.expect(200, "UNLOCK", "", `{"ID": "b"}`)
	a.expect(412, "POST", "", state(3, "a"))
}

func TestALockThatWasLeftBehindOpensForTheNextLease(t *testing.T) {
	t.Parallel()
	s := serve(t)
	a, b := leases(t, s)
	a.expect(200, "LOCK", "", `{"ID": "a", "Who": "ann"}`)
	a.expect(200, "LOCK", "", `{"ID": "a", "Who": "ann"}`)
	require.JSONEq(t, `{"ID": "a", "Who": "ann"}`, a.expect(423, "LOCK", "", `{"ID": "second run"}`), "within one lease it holds")
	a.expect(423, "POST", "?ID=second+run", state(1, "a"))
	a.expect(423, "POST", "", state(1, "a"))
	a.expect(409, "UNLOCK", "", `{"ID": "second run"}`)
	b.expect(409, "POST", "?ID=b", state(1, "b")) // refused, and still a sign that the scope was given on:
	a.expect(412, "POST", "?ID=a", state(1, "a"))
	b.expect(200, "LOCK", "", `{"ID": "b"}`)
	b.expect(200, "UNLOCK", "", `{"ID": "b"}`)
	b.expect(200, "UNLOCK", "", `{"ID": "b"}`)
	b.expect(204, "GET", "", "")
}

// TestADelayedUploadBringsNothingBack: Terraform's client repeats uploads by
// itself, and the first of two may arrive last.
func TestADelayedUploadBringsNothingBack(t *testing.T) {
	t.Parallel()
	a, _ := leases(t, serve(t))
	a.expect(200, "POST", "", state(5, "first"))
	a.expect(200, "POST", "", state(5, "first"))
	a.expect(200, "POST", "", state(6, "second"))
	require.Contains(t, a.expect(409, "POST", "", state(5, "first")), "serial 5 of the state must be above 6")
	a.expect(409, "POST", "", state(6, "another run"))
	a.expect(200, "POST", "", `{"serial": 1, "lineage": "new"}`)
	a.expect(200, "DELETE", "", "")
	a.expect(200, "POST", "", state(1, "from the start"))
}

// TestTheNewestOfManyUploadsStands whatever the order in which they come.
func TestTheNewestOfManyUploadsStands(t *testing.T) {
	t.Parallel()
	s := serve(t)
	var wg sync.WaitGroup
	for e := range 20 {
		wg.Go(func() {
			key, err := scope.Parse(prod)
			if err != nil {
				t.Error(err)
			}
			m := guard.Mark{Epoch: epoch.Epoch(e + 1), Lease: fmt.Sprint("L", e)}
			if _, _, err := s.call(context.Background(), "POST", prod, state(int64(e), m.Lease), []guard.Key{{Scope: key}}, m); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	_, text, err := s.call(t.Context(), "GET", prod, "", nil, guard.Mark{})
	require.NoError(t, err)
	require.Equal(t, state(19, "L19"), text)
}

// direct calls the backend with a body that need not arrive.
func (l lease) direct(method string, body io.Reader) *httptest.ResponseRecorder {
	l.t.Helper()
	s, err := scope.Parse(prod)
	require.NoError(l.t, err)
	r := httptest.NewRequest(method, "/"+prod, body)
	guard.SetHeader(r.Header, []guard.Key{{Scope: s}}, l.m)
	w := httptest.NewRecorder()
	l.s.backend.ServeHTTP(w, r)
	return w
}

func TestAnOutdatedTokenIsRefusedWithoutItsUpload(t *testing.T) {
	t.Parallel()
	a, b := leases(t, serve(t))
	b.expect(200, "POST", "", state(1, "b"))
	w := a.direct("POST", iotest.ErrReader(errors.New("the upload was read")))
	require.Equal(t, http.StatusPreconditionFailed, w.Code, w.Body)
	require.Contains(t, w.Body.String(), "token 7 of acme/infra-env:prod is below 9")
}

func TestWhatIsToldOfALockHasALimit(t *testing.T) {
	t.Parallel()
	a, _ := leases(t, serve(t))
	info := func(size int) io.Reader {
		return strings.NewReader(`{"ID": "a", "Info": "` + strings.Repeat("x", size) + `"}`)
	}
	w := a.direct("LOCK", info(64<<10))
	require.Equal(t, http.StatusRequestEntityTooLarge, w.Code, w.Body)
	require.Contains(t, w.Body.String(), "must have at most 65536 bytes")
	require.Equal(t, http.StatusOK, a.direct("LOCK", info(60<<10)).Code)
	a.expect(200, "POST", "?ID=a", state(1, strings.Repeat("x", 1<<20)))
}

func TestBadRequestsSayWhatIsAllowed(t *testing.T) {
	t.Parallel()
	s := serve(t)
	a, _ := leases(t, s)
	require.Contains(t, a.expect(400, "LOCK", "", `{}`), "ID must not be empty")
	require.Contains(t, a.expect(400, "POST", "", `{"serial":`), "state: unexpected end")
	require.Contains(t, a.expect(405, "PATCH", "", ""), "must be GET, POST")
	status, text, err := s.call(t.Context(), "POST", "prod", "", nil, guard.Mark{})
	require.NoError(t, err)
	require.Equal(t, 404, status)
	require.Contains(t, text, "must read tenant/kind:name")
	status, _, err = s.call(t.Context(), "POST", prod, state(1, ""), nil, guard.Mark{})
	require.NoError(t, err)
	require.Equal(t, http.StatusPreconditionRequired, status)
	other, err := scope.Parse("acme/infra-env:staging")
	require.NoError(t, err)
	status, text, err = s.call(t.Context(), "POST", prod, state(1, ""), []guard.Key{{Scope: other}}, a.m)
	require.NoError(t, err)
	require.Equal(t, http.StatusPreconditionRequired, status)
	require.Contains(t, text, "of acme/infra-env:prod: this one is of acme/infra-env:staging")
	r := httptest.NewRequest("POST", "/"+prod, strings.NewReader(state(1, "")))
	guard.SetHeader(r.Header, []guard.Key{{Scope: other}}, a.m)
	r.Header.Set("Fencing-Scope", prod)
	r.Header.Set("Content-MD5", "AAAA")
	w := httptest.NewRecorder()
	s.backend.ServeHTTP(w, r)
	require.Equal(t, 400, w.Code)
	require.Contains(t, w.Body.String(), "Content-MD5")
}
