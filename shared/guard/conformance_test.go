package guard_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/guardtest"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	for name, h := range map[string]guardtest.Harness{
		"memory": inMemory, "file": inFile, "own transaction": inOwnTransaction, "http": overHTTP,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			guardtest.Run(t, h)
		})
	}
}

// reports counts what a guard's caller would be told.
type reports struct{ n atomic.Int64 }

func (r *reports) see(err error) error {
	if errors.Is(err, guard.ErrConflict) {
		r.n.Add(1)
	}
	return err
}

func (r *reports) count() int { return int(r.n.Load()) }

func inMemory(*testing.T) guardtest.Subject {
	g, seen := guard.New(guard.NewMemory()), &reports{}
	return guardtest.Subject{
		Write: func(ctx context.Context, keys []guard.Key, m guard.Mark, write func() error) error {
			return seen.see(g.DoAll(ctx, keys, m, write))
		},
		Restart:  func() {}, // marks in memory are for services that lose what they protect too
		Reported: seen.count,
	}
}

// marksFile is opened anew by each restart.
func marksFile(t *testing.T, use func(*guard.Guard)) (restart func()) {
	path := filepath.Join(t.TempDir(), "marks.db")
	var f *guard.File
	restart = func() {
		if f != nil {
			require.NoError(t, f.Close())
		}
		var err error
		f, err = guard.Open(path)
		require.NoError(t, err)
		use(guard.New(f))
	}
	restart()
	t.Cleanup(func() { f.Close() })
	return restart
}

func inFile(t *testing.T) guardtest.Subject {
	var g *guard.Guard
	seen := &reports{}
	restart := marksFile(t, func(fresh *guard.Guard) { g = fresh })
	return guardtest.Subject{
		Write: func(ctx context.Context, keys []guard.Key, m guard.Mark, write func() error) error {
			return seen.see(g.DoAll(ctx, keys, m, write))
		},
		Restart:  restart,
		Reported: seen.count,
	}
}

// inOwnTransaction is a service that keeps its own data in bbolt, which has one
// writer at a time.
func inOwnTransaction(t *testing.T) guardtest.Subject {
	db, err := bbolt.Open(filepath.Join(t.TempDir(), "own.db"), 0o600, &bbolt.Options{NoSync: true})
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	seen := &reports{}
	return guardtest.Subject{
		Write: func(_ context.Context, keys []guard.Key, m guard.Mark, write func() error) error {
			return seen.see(db.Update(func(tx *bbolt.Tx) error {
				for _, k := range keys {
					if err := guard.CheckTx(tx, k, m); err != nil {
						return err
					}
				}
				return write()
			}))
		},
		Restart:   func() {},
		Reported:  seen.count,
		OneWriter: true,
	}
}

// overHTTP is a real server; the write travels as its number.
func overHTTP(t *testing.T) guardtest.Subject {
	authority := guardtest.NewAuthority(t)
	var writes sync.Map
	var last atomic.Int64
	var h atomic.Pointer[http.Handler]
	seen := &reports{}
	restart := marksFile(t, func(g *guard.Guard) {
		next := guard.Handler(g, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			write, _ := writes.Load(r.URL.Path)
			if err := write.(func() error)(); err != nil {
				http.Error(w, err.Error(), http.StatusTeapot)
			}
		}), func(err error) { seen.see(err) }, authority.Check)
		h.Store(&next)
	})
	srv := httptest.NewTestServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*h.Load()).ServeHTTP(w, r) }))
	return guardtest.Subject{
		Write: func(ctx context.Context, keys []guard.Key, m guard.Mark, write func() error) error {
			path := fmt.Sprint("/", last.Add(1))
			writes.Store(path, write)
			r, err := http.NewRequestWithContext(ctx, http.MethodDelete, "http://plans"+path, bytes.NewReader(nil))
			if err != nil {
				return err
			}
			guard.SetHeader(r.Header, keys, m)
			r.Header.Set(guard.HeaderSignature, authority.SignToken(keys, m))
			return answered(srv.Client().Do(r))
		},
		Restart:   restart,
		Reported:  seen.count,
		Authority: authority,
	}
}

// answered reads a refusal as a client can.
func answered(resp *http.Response, err error) error {
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	var problem struct{ Code, Detail string }
	if err := json.NewDecoder(resp.Body).Decode(&problem); err != nil {
		return fmt.Errorf("status %d: %w", resp.StatusCode, err)
	}
	return guard.Refused(problem.Code, problem.Detail)
}
