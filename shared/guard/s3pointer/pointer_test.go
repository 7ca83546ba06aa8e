package s3pointer_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/guardtest"
	"github.com/forgeyard/concurrency/shared/guard/s3pointer"
	"github.com/forgeyard/concurrency/shared/scope"
)

// A pointer is moved by the store itself, so that nothing can be run within.
func TestConformance(t *testing.T) {
	t.Parallel()
	guardtest.Run(t, func(t *testing.T) guardtest.Subject {
		url, conflicts := bucket(t), 0
		return guardtest.Subject{
			Write: func(ctx context.Context, keys []guard.Key, m guard.Mark, write func() error) error {
				p := s3pointer.Pointer{URL: url + keys[0].Scope.Name(), Do: client.Do}
				if err := p.Point(ctx, keys, m, m.Lease); err != nil {
					if errors.Is(err, guard.ErrConflict) {
						conflicts++
					}
					return err
				}
				return write()
			},
			Restart:  func() {},
			Reported: func() int { return conflicts },
			Before:   true,
		}
	})
}

func stable(t *testing.T) []guard.Key {
	t.Helper()
	s, err := scope.Parse("acme/release-channel:stable")
	require.NoError(t, err)
	return []guard.Key{{Scope: s}}
}

// TestAWriteThatArrivesLateMovesNothing, although the pointer leads again where it
// did when the writer looked.
func TestAWriteThatArrivesLateMovesNothing(t *testing.T) {
	t.Parallel()
	url, keys := bucket(t)+"stable", stable(t)
	now := s3pointer.Pointer{URL: url, Do: client.Do}
	require.NoError(t, now.Point(t.Context(), keys, guard.Mark{Epoch: 7, Lease: "A"}, "v1"))
	arrived, leave := make(chan struct{}), make(chan struct{})
	var once sync.Once
	late := s3pointer.Pointer{
		URL: url,
		Do: func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodPut {
				once.Do(func() { close(arrived); <-leave })
			}
			return client.Do(r)
		},
	}
	done := make(chan error, 1)
	go func() {
		done <- late.Point(context.Background(), keys, guard.Mark{Epoch: 7, Lease: "A"}, "v0")
	}()
	<-arrived
	for _, target := range []string{"v2", "v1"} {
		require.NoError(t, now.Point(t.Context(), keys, guard.Mark{Epoch: 9, Lease: "B"}, target))
	}
	close(leave)
	require.ErrorIs(t, <-done, guard.ErrStale)
	target, err := now.Target(t.Context())
	require.NoError(t, err)
	require.Equal(t, "v1", target)
}

func TestTheNewestOfManyStands(t *testing.T) {
	t.Parallel()
	p, keys := s3pointer.Pointer{URL: bucket(t) + "stable", Do: client.Do}, stable(t)
	var wg sync.WaitGroup
	for e := range 10 {
		wg.Go(func() {
			err := p.Point(context.Background(), keys, guard.Mark{Epoch: epoch.Epoch(e + 1), Lease: fmt.Sprint("L", e)}, fmt.Sprint("v", e))
			if err != nil && !errors.Is(err, guard.ErrStale) {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	target, err := p.Target(t.Context())
	require.NoError(t, err)
	require.Equal(t, "v9", target)
}

// TestAStoreThatIgnoresAConditionIsRefused, also for a pointer that is there already, and each time.
func TestAStoreThatIgnoresAConditionIsRefused(t *testing.T) {
	t.Parallel()
	for _, header := range []string{"If-Match", "If-None-Match"} {
		s := &store{objects: map[string][]byte{}, ignores: header}
		p := s3pointer.Pointer{URL: s.serve(t) + "stable", Do: client.Do}
		for range 2 {
			err := p.Point(t.Context(), stable(t), guard.Mark{Epoch: 7, Lease: "A"}, "v1")
			require.ErrorIs(t, err, s3pointer.ErrUnconditional)
			require.ErrorContains(t, err, p.URL+": it ignores "+header)
			target, err := p.Target(t.Context())
			require.NoError(t, err)
			require.Empty(t, target)
		}
		const released = `{"target":"v1","writes":3,"marks":{"acme/release-channel:stable":{"token":"7","lease":"A"}}}`
		s.objects["/channels/stable"] = []byte(released)
		require.ErrorIs(t, p.Point(t.Context(), stable(t), guard.Mark{Epoch: 9, Lease: "B"}, "v2"), s3pointer.ErrUnconditional)
		require.Equal(t, released, string(s.objects["/channels/stable"]))
	}
}

// TestAStoreIsTestedOnce for each pointer, and again when the pointer has moved to another store.
func TestAStoreIsTestedOnce(t *testing.T) {
	t.Parallel()
	s := &store{objects: map[string][]byte{}}
	p := s3pointer.Pointer{URL: s.serve(t) + "stable", Do: client.Do}
	for i, writes := range []int{4, 5, 6} {
		require.NoError(t, p.Point(t.Context(), stable(t), guard.Mark{Epoch: 7, Lease: "A"}, fmt.Sprint("v", i)))
		require.Equal(t, writes, s.writes)
	}
	other := &store{objects: s.objects, ignores: "If-Match"}
	p.URL = other.serve(t) + "stable"
	require.ErrorIs(t, p.Point(t.Context(), stable(t), guard.Mark{Epoch: 7, Lease: "A"}, "v3"), s3pointer.ErrUnconditional)
}

func TestWhatIsNoPointerIsLeftAlone(t *testing.T) {
	t.Parallel()
	url := bucket(t) + "page.html"
	r, err := http.NewRequest(http.MethodPut, url, strings.NewReader("<html>"))
	require.NoError(t, err)
	resp, err := client.Do(r)
	require.NoError(t, err)
	resp.Body.Close()
	p := s3pointer.Pointer{URL: url, Do: client.Do}
	require.ErrorContains(t, p.Point(t.Context(), stable(t), guard.Mark{Epoch: 7, Lease: "A"}, "v1"), `is no pointer: "<html>"`)
	require.ErrorIs(t, p.Point(t.Context(), nil, guard.Mark{Epoch: 7, Lease: "A"}, "v1"), guard.ErrNoToken)
	p.URL = strings.Replace(url, "channels", "nowhere", 1)
	require.ErrorContains(t, p.Point(t.Context(), stable(t), guard.Mark{Epoch: 7, Lease: "A"}, "v1"), "status 404: NoSuchBucket")
}
