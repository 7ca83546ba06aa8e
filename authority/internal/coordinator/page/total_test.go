package page_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
)

var errStore = errors.New("the store has failed")

func countRows(rows int) page.CountFunc {
	return func(_ context.Context, most int) (int, error) {
		if most == 0 {
			return rows, nil
		}
		return min(rows, most), nil
	}
}

func failCount(context.Context, int) (int, error) { return 0, errStore }

func countForEver(ctx context.Context, _ int) (int, error) {
	<-ctx.Done()
	return 0, ctx.Err()
}

func TestWithTotal(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		request   page.Request
		next      string
		count     page.CountFunc
		wantTotal int
		wantMore  bool
		wantErr   error
	}{
		"a whole list is not counted":  {count: failCount, wantTotal: 2},
		"the last page is counted":     {request: page.Request{Token: "t"}, count: countRows(7), wantTotal: 7},
		"exact":                        {next: "t", count: countRows(50_000), wantTotal: 50_000},
		"rows have left the list":      {next: "t", count: countRows(1), wantTotal: 3},
		"skipped":                      {request: page.Request{Count: page.CountNone}, next: "t", count: failCount},
		"brief, at its limit":          {request: page.Request{Count: page.CountBriefly}, next: "t", count: countRows(10_000), wantTotal: 10_000},
		"brief, above its limit":       {request: page.Request{Count: page.CountBriefly}, next: "t", count: countRows(10_001), wantTotal: 10_000, wantMore: true},
		"brief, and too slow":          {request: page.Request{Count: page.CountBriefly}, next: "t", count: countForEver, wantTotal: 2, wantMore: true},
		"brief, and the store is down": {request: page.Request{Count: page.CountBriefly}, next: "t", count: failCount, wantErr: errStore},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				got, err := page.WithTotal(t.Context(), page.Of[int]{Rows: []int{1, 2}, Next: tc.next}, tc.request, tc.count)
				require.ErrorIs(t, err, tc.wantErr)
				if err == nil {
					require.Equal(t, tc.wantTotal, got.Total)
					require.Equal(t, tc.wantMore, got.MoreThanTotal)
				}
			})
		})
	}
}

func TestLimitSearch(t *testing.T) {
	t.Parallel()
	tooSlow := &page.SlowSearchError{Field: "q", Value: "web", Advice: "give one scope"}
	readForEver := func(ctx context.Context) (int, error) { return countForEver(ctx, 0) }
	t.Run("a slow search gets advice", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			_, err := page.LimitSearch(t.Context(), tooSlow, readForEver)
			require.Less(t, time.Since(began), 10*time.Second)
			require.True(t, input.IsError(err))
			require.ErrorContains(t, err, "give one scope")
		})
	})
	t.Run("a cancelled search is not slow", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := page.LimitSearch(ctx, tooSlow, readForEver)
		require.ErrorIs(t, err, context.Canceled)
	})
}
