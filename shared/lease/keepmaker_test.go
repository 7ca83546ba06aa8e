package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func TestMadeBy_PassesOnTheOrdinalUnlessTheJobHasFailed(t *testing.T) {
	t.Parallel()
	for result, ordinal := range map[string]uint64{"succeeded": 43, "failed": 0} {
		t.Run(result, func(t *testing.T) {
			t.Parallel()
			job := lease.Lease{Holder: lease.Holder{Kind: lease.HolderRun, ID: "deploy: a"}, Marks: lease.Marks{"result": result}}
			keep := lease.Lease{Ordinal: 43}.MadeBy(job)
			require.Equal(t, ordinal, keep.Ordinal)
			require.Equal(t, job.Holder, keep.KeptBy())
		})
	}
}

func TestDescribeKeep_NamesWhatIsKnownOfItsMaker(t *testing.T) {
	t.Parallel()
	maker := lease.Holder{Kind: lease.HolderRun, ID: "deploy"}
	origin := lease.Origin{By: "kim"}
	for name, c := range map[string]struct {
		keep lease.Summary
		says string
	}{
		"both":       {lease.Summary{KeptBy: maker, Origin: origin}, "; the keep was made by run:deploy (started by kim)"},
		"the holder": {lease.Summary{KeptBy: maker}, "; the keep was made by run:deploy"},
		"the origin": {lease.Summary{Origin: origin}, "; the keep was made by a job (started by kim)"},
		"nothing":    {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.keep.Holder = lease.Holder{Kind: lease.HolderPipeline, ID: "p"}
			c.keep.Until = time.Date(2027, 1, 5, 18, 0, 0, 0, time.UTC)
			require.Regexp(t, `^kept for the next job of p until 2027-01-0\d `, c.keep.DescribeKeep())
			require.Equal(t, c.says != "", c.keep.DescribeMaker() != "")
			require.Contains(t, c.keep.DescribeKeep(), c.says)
		})
	}
}

func TestKeep_AfterAFailureNamesItsMakerAndRecordsNoOrdinal(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	job := b.startJob("a", "deploy", pipeline, func(r *lease.AcquireRequest) { r.Ordinal = 43 }).Lease
	answer := b.releaseAndKeep(job, time.Hour, func(r *lease.ReleaseRequest) { r.Result.Status = lease.JobFailed })
	require.Equal(t, job.Holder, answer.Holder.KeptBy)
	require.Len(t, b.c.Leases, 1)
	require.Zero(t, b.c.Leases[0].Ordinal)
	require.Zero(t, b.c.Scope.Ordinal)
}
