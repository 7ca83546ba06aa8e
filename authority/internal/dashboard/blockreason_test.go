package dashboard

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func TestLinkLeases_LinksTheJobsAndLeasesThatItKnows(t *testing.T) {
	t.Parallel()
	const short, long = "https://ci.example.com/runs/4", "https://ci.example.com/runs/42"
	leases := []lease.Lease{{ID: "A1", Origin: lease.Origin{Link: short}}, {ID: "B2", Origin: lease.Origin{Link: long}}, {}}
	require.Equal(t, []textPart{
		{Text: "a job ("}, {Text: long, Link: long},
		{Text: ") crashed ("}, {Text: "lease", Link: "/lease?id=B2"},
		{Text: " of run:x); another lease, "}, {Text: short, Link: short},
		{Text: ", sent https://example.org/"},
	}, linkLeases("a job ("+long+") crashed (lease B2 of run:x); another lease, "+short+", sent https://example.org/", leases))
}

func TestLinkLeases_LeavesAnUnsafeAddressAsText(t *testing.T) {
	t.Parallel()
	leases := []lease.Lease{{ID: "A1", Origin: lease.Origin{Link: "mailto:ada@example.com"}}}
	require.Equal(t, []textPart{{Text: "see mailto:ada@example.com"}}, linkLeases("see mailto:ada@example.com", leases))
}
