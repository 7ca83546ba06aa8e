package stale_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/stale"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

type authority struct {
	reports [][]stale.Total
	retry   []string
	err     error
}

func (a *authority) ReportRejectedWrites(_ context.Context, totals []stale.Total) ([]string, error) {
	a.reports = append(a.reports, totals)
	return a.retry, a.err
}

func TestReport_RepeatsTotalsUntilTheyAreTaken(t *testing.T) {
	t.Parallel()
	c, to := stale.NewCounter(), &authority{err: errors.New("unreachable")}
	c.Count(ownership.Term{Lease: "L"}, stale.Write{Provider: "plans", Operation: "PUT /prod"})
	c.Report(t.Context(), to)
	to.err, to.retry = nil, []string{"L"}
	c.Count(ownership.Term{Lease: "L"}, stale.Write{Provider: "git", Operation: "push"})
	c.Report(t.Context(), to)
	to.retry = nil
	c.Report(t.Context(), to)
	c.Report(t.Context(), to)

	require.Len(t, to.reports, 3)
	require.Equal(t, []stale.Total{{Lease: "L", Writes: 2, First: "PUT /prod at plans"}}, to.reports[2])
}

func TestReport_BoundsBatchesAndLeases(t *testing.T) {
	t.Parallel()
	c, to := stale.NewCounter(), &authority{}
	for i := range 5000 {
		c.Count(ownership.Term{Lease: strconv.Itoa(i)}, stale.Write{})
	}
	for range 100 {
		c.Report(t.Context(), to)
	}
	require.Len(t, to.reports, 4096/64)
	require.Len(t, to.reports[0], 64)
}

func TestCounter_MasksHoldKeysAndBoundsTheDescription(t *testing.T) {
	t.Parallel()
	describe := func(w stale.Write) string {
		c, to := stale.NewCounter(), &authority{}
		c.Count(ownership.Term{Lease: "L"}, w)
		c.Report(t.Context(), to)
		return to.reports[0][0].First
	}
	withKey := stale.Write{Provider: "p", Operation: "PUT /h/" + ownership.NewKey().Secret() + "/x"}
	require.Equal(t, "PUT /h/.../x at p", describe(withKey))

	long := strings.Repeat("é", 1000)
	require.Equal(t, strings.Repeat("é", 100)+"… at p", describe(stale.Write{Provider: "p", Operation: long}))
	clipped := describe(stale.Write{Provider: long, Operation: long})
	require.LessOrEqual(t, len(clipped), 400)
	require.True(t, utf8.ValidString(clipped))
}
