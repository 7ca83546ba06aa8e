package inventory_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestExplainShortage_NamesOtherHostsAndTheEndOfALoan(t *testing.T) {
	t.Parallel()
	board := map[string]string{"model": "imx8"}
	devices, problems := inventory.Parse([]inventory.Entry{
		{Scope: "acme/device:b1", Labels: board, Nodes: []string{"lab-1"}},
		{Scope: "acme/device:b2", Labels: board, Nodes: []string{"lab-1"}},
		{Scope: "acme/device:b3", Labels: board, Nodes: []string{"lab-2"}},
		{Scope: "globex/device:b4", Labels: board, Nodes: []string{"globex-1"}},
	})
	require.Empty(t, problems)
	inv := inventory.New(devices)
	rules := inventory.Rules{
		PolicyOf:   func(scope.Scope) lease.Policy { return lease.Policy{Requirement: lease.Exclusive} },
		MayAcquire: func(string, scope.Scope) error { return nil },
	}
	w := waitqueue.Waiter{
		ID:            "job",
		Node:          "lab-1",
		ScopeRequests: []waitqueue.ScopeRequest{{Scope: inv.QueueOf(devices[0])}},
		Devices:       []waitqueue.DeviceRequest{{Labels: "model=imx8"}},
	}
	describe := func(uses ...inventory.Occupancy) string {
		for i := range uses {
			uses[i].Device = devices[i]
		}
		return inventory.NewAvailability(inv, uses).ExplainShortage(rules, w, inventory.DescribeShortage(w))
	}
	loanUntil := func(hour int) inventory.Occupancy {
		return inventory.Occupancy{IsBusy: true, Holder: lease.Holder{Kind: lease.HolderRun, ID: "desk"}, EndsAt: time.Date(2027, 1, 1, hour, 0, 0, 0, time.UTC)}
	}
	job := inventory.Occupancy{IsBusy: true}
	const shortage = "no device with model=imx8 is free"
	const elsewhere = "; devices with model=imx8 are free on other hosts (lab-2), and only a job that starts there gets them"
	free := inventory.Occupancy{}

	require.Equal(t, shortage+elsewhere, describe(job, job, free))
	require.Equal(t, shortage+elsewhere, describe(job, free, free), "a job has taken b2 since the scan")
	require.Equal(t, shortage, describe(job, job, job, free), "the free device is of another tenant")
	require.Equal(t, shortage, describe(job, job), "the device of lab-2 is out of service")
	require.Equal(t, shortage, describe(loanUntil(14), job, job), "the job may end before the loan")
	require.Equal(t, shortage+"; acme/device:b2 is held by run:desk, whose lease is due to end at 2027-01-01 12:00:00 UTC",
		describe(loanUntil(14), loanUntil(12), job))
}
