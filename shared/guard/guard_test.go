package guard_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/scope"
)

func key(t testing.TB, slot uint32) guard.Key {
	t.Helper()
	s, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	return guard.Key{Scope: s, Slot: slot}
}

func nop() error { return nil }

func TestWhoGivesUpWaitingHasWrittenNothing(t *testing.T) {
	t.Parallel()
	g, k := guard.New(guard.NewMemory()), key(t, 0)
	_, leave, err := g.Hold(t.Context(), []guard.Key{k}, guard.Mark{Epoch: 7, Lease: "A"})
	require.NoError(t, err)
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	err = g.Do(cancelled, k, guard.Mark{Epoch: 9, Lease: "B"}, func() error { t.Error("written"); return nil })
	require.ErrorIs(t, err, context.Canceled)
	leave()
	require.NoError(t, g.Do(t.Context(), k, guard.Mark{Epoch: 7, Lease: "A"}, nop), "nor left a mark")
}

// Two leases that name their slots in opposite orders never wait for each
// other, nor one that names a slot twice for itself.
func TestSlotsAreTakenInOneOrder(t *testing.T) {
	t.Parallel()
	g := guard.New(guard.NewMemory())
	var wg sync.WaitGroup
	for _, slots := range [][]uint32{{1, 2}, {2, 1}, {1, 1}} {
		wg.Go(func() {
			for range 1000 {
				var keys []guard.Key
				for _, n := range slots {
					keys = append(keys, key(t, n))
				}
				if err := g.DoAll(t.Context(), keys, guard.Mark{Epoch: 7, Lease: "A"}, nop); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	require.ErrorIs(t, g.DoAll(t.Context(), nil, guard.Mark{Epoch: 7, Lease: "A"}, nop), guard.ErrNoToken, "no key admits nobody")
}

// failing marks cannot be stored.
type failing struct{ *guard.Memory }

func (failing) Store([]guard.Key, guard.Mark) error { return errors.New("no space left on device") }

func TestI3_AHigherTokenIsDurableBeforeItsWriteBegins(t *testing.T) {
	t.Parallel()
	g := guard.New(failing{guard.NewMemory()})
	err := g.Do(t.Context(), key(t, 0), guard.Mark{Epoch: 7, Lease: "A"}, func() error { t.Error("written"); return nil })
	require.ErrorContains(t, err, "no space left")
}

func TestCheckTxIsPartOfTheCallersTransaction(t *testing.T) {
	t.Parallel()
	db, err := bbolt.Open(filepath.Join(t.TempDir(), "own.db"), 0o600, nil)
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	do := func(m guard.Mark, then error) error {
		return db.Update(func(tx *bbolt.Tx) error {
			if err := guard.CheckTx(tx, key(t, 0), m); err != nil {
				return err
			}
			return then
		})
	}
	rolledBack := errors.New("the write failed")
	require.ErrorIs(t, do(guard.Mark{Epoch: 9, Lease: "B"}, rolledBack), rolledBack)
	require.NoError(t, do(guard.Mark{Epoch: 7, Lease: "A"}, nil), "the mark was rolled back with its write")
	require.NoError(t, do(guard.Mark{Epoch: 9, Lease: "B"}, nil))
	var stale *guard.StaleError
	require.ErrorAs(t, do(guard.Mark{Epoch: 7, Lease: "A"}, nil), &stale)
}

func TestHandler(t *testing.T) {
	t.Parallel()
	var conflicts []error
	writes := 0
	h := guard.Handler(guard.New(guard.NewMemory()), http.HandlerFunc(func(http.ResponseWriter, *http.Request) { writes++ }),
		func(err error) { conflicts = append(conflicts, err) })
	for i, tc := range []struct {
		method, token, scope, lease string
		status                      int
		code                        string
	}{
		{"PUT", "7", "acme/environment:prod", "A", 200, ""},
		{"DELETE", "9", "acme/environment:prod", "B", 200, ""},
		{"PUT", "7", "acme/environment:prod", "A", 412, "stale-epoch"},
		{"DELETE", "7", "acme/environment:prod", "A", 412, "stale-epoch"},
		{"PUT", "7", "acme/environment:staging", "A", 200, ""},
		{"PUT", "9", "acme/environment:prod", "C", 412, "epoch-conflict"},
		{"PUT", "", "acme/environment:prod", "B", 428, "no-token"},
		{"PUT", "-1", "acme/environment:prod", "B", 400, "Fencing-Token"},
		{"PUT", "0", "acme/environment:prod", "B", 400, "Fencing-Token"},
		{"PUT", "9", "prod", "B", 400, "Fencing-Scope"},
		{"PUT", "9", "", "B", 400, "Fencing-Scope"},
		{"PUT", "9", "acme/environment:prod", "", 400, "Fencing-Lease"},
		{"PUT", "10", "acme/environment:prod", strings.Repeat("L", 201), 400, "has 201 bytes, must have at most 200"},
		{"PUT", "8", "acme/environment:staging", strings.Repeat("L", 200), 200, ""},
		{"GET", "", "", "", 200, ""},
	} {
		r := httptest.NewRequest(tc.method, "/", nil)
		for name, v := range map[string]string{guard.HeaderToken: tc.token, guard.HeaderScope: tc.scope, guard.HeaderLease: tc.lease} {
			if v != "" {
				r.Header.Set(name, v)
			}
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		require.Equal(t, tc.status, w.Code, "%d: %s", i, w.Body)
		require.Contains(t, w.Body.String(), tc.code, "%d", i)
	}
	require.Equal(t, 5, writes)
	require.Len(t, conflicts, 1)
	twice := httptest.NewRequest("PUT", "/", nil)
	twice.Header[guard.HeaderToken] = []string{"9", "10"}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, twice)
	require.Equal(t, 400, w.Code)
	require.Contains(t, w.Body.String(), "is given 2 times")
}

// TestFC105_ALeaseOfSeveralSlotsIsComparedInEachOfThem: of two live leases none is
// refused, and a former one is as soon as one of its slots was given on.
//
// Field case FC-105: A guard refused the older one of two valid leases of a capacity scope.
// Here: Guards compare tokens within a slot.
func TestFC105_ALeaseOfSeveralSlotsIsComparedInEachOfThem(t *testing.T) {
	t.Parallel()
	h := guard.Handler(guard.New(guard.NewMemory()), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), nil)
	for i, tc := range []struct {
		token, lease, slots string
		status              int
	}{
		{"5", "A", "0,1", 200},
		{"7", "C", "3", 200},
		{"6", "B", "2", 200}, // older than C, beside it
		{"8", "D", "1,4", 200},
		{"5", "A", "0,1", 412}, // slot 1 is D's now
		{"8", "D", "1,4", 200},
		{"9", "E", "x", 400},
		{"9", "E", "3,3", 400},
		{"9", "E", "", 400},
	} {
		r := httptest.NewRequest("PUT", "/", nil)
		r.Header = http.Header{
			guard.HeaderToken: {tc.token}, guard.HeaderLease: {tc.lease}, guard.HeaderSlot: {tc.slots}, guard.HeaderScope: {"acme/runner-fleet:big"},
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		require.Equal(t, tc.status, w.Code, "%d: %s", i, w.Body)
	}
}

// A holder whose machine is paused is in the middle of a body, or of a response that he
// does not read. Whoever comes after him does not wait for that.
func TestAHolderWhoStandsStillKeepsNobodyWaiting(t *testing.T) {
	t.Parallel()
	begun := make(chan struct{}, 1)
	answer := bytes.Repeat([]byte("x"), 1<<20)
	srv := httptest.NewServer(guard.Handler(guard.New(guard.NewMemory()), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		begun <- struct{}{}
		_, err := io.Copy(io.Discard, r.Body)
		for r.Method == http.MethodPatch && err == nil {
			_, err = w.Write(answer)
		}
		if r.Header.Get(guard.HeaderToken) == "7" {
			assert.Error(t, err)
			assert.ErrorIs(t, context.Cause(r.Context()), guard.ErrOvertaken)
		}
	}), nil))
	t.Cleanup(srv.Close)
	for slot, stopped := range []string{"PUT / HTTP/1.1\r\nContent-Length: 100\r\n", "PATCH / HTTP/1.1\r\nContent-Length: 11\r\n"} {
		conn, err := net.Dial("tcp", srv.Listener.Addr().String())
		require.NoError(t, err)
		t.Cleanup(func() { conn.Close() })
		h := http.Header{"Host": {"plans"}}
		guard.SetHeader(h, []guard.Key{key(t, uint32(slot))}, guard.Mark{Epoch: 7, Lease: "A"})
		_, err = io.WriteString(conn, stopped)
		require.NoError(t, err)
		require.NoError(t, h.Write(conn))
		_, err = io.WriteString(conn, "\r\n{\"plan\": 1}")
		require.NoError(t, err)
		<-begun

		r, err := http.NewRequest(http.MethodPut, srv.URL, strings.NewReader("{}"))
		require.NoError(t, err)
		guard.SetHeader(r.Header, []guard.Key{key(t, uint32(slot))}, guard.Mark{Epoch: 9, Lease: "B"})
		require.NoError(t, answered(srv.Client().Do(r)))
		<-begun
	}
}

// TestAConnectionOutlivesAnOvertakenRequest: others, under other leases, may use it next.
func TestAConnectionOutlivesAnOvertakenRequest(t *testing.T) {
	t.Parallel()
	begun, waits := make(chan struct{}), make(chan struct{})
	srv := httptest.NewServer(guard.Handler(guard.New(guard.NewMemory()), http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, err := io.Copy(io.Discard, r.Body)
		assert.NoError(t, err)
		if r.Header.Get(guard.HeaderToken) == "7" {
			close(begun)
			<-r.Context().Done()
			assert.ErrorIs(t, context.Cause(r.Context()), guard.ErrOvertaken)
			<-waits
		}
		assert.Equal(t, r.Header.Get(guard.HeaderToken) == "7", r.Context().Err() != nil)
	}), nil))
	t.Cleanup(srv.Close)
	send := func(c *http.Client, e epoch.Epoch, slot uint32, body string) error {
		r, err := http.NewRequest(http.MethodPut, srv.URL, strings.NewReader(body))
		if err != nil {
			return err
		}
		guard.SetHeader(r.Header, []guard.Key{key(t, slot)}, guard.Mark{Epoch: e, Lease: e.String()})
		return answered(c.Do(r))
	}
	for slot, body := range []string{"{}", ""} { // read to its end, and none
		begun, waits = make(chan struct{}), make(chan struct{})
		older, newer := &http.Client{Transport: &http.Transport{}}, make(chan error, 1)
		go func() {
			<-begun
			go func() { newer <- send(srv.Client(), 9, uint32(slot), body) }()
			close(waits)
		}()
		require.NoError(t, send(older, 7, uint32(slot), body), "it has done its work")
		require.NoError(t, <-newer)
		require.NoError(t, send(older, 10, uint32(slot), body))
	}
}
