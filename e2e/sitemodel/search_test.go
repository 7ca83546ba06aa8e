//go:build !race

package sitemodel_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/sitemodel"
)

type (
	config = sitemodel.Config
	budget = sitemodel.Budget
)

// run is a search with its short bounds and those of LONG=1.
type run struct {
	name        string
	config      config
	short, long budget
}

func listRuns() []run {
	two, three := config{Sites: 2, Domains: 1}, config{Sites: 3, Domains: 1}
	still := config{Sites: 2, Domains: 1, ClocksStill: true}
	nested := config{Sites: 2, Domains: 2}
	joining := config{Sites: 2, Domains: 2, Begin: sitemodel.Joining, Marker: sitemodel.Kept}
	alone := func(domains int, m sitemodel.Marker) config {
		return config{Sites: 2, Domains: domains, Begin: sitemodel.Alone, Marker: m}
	}
	east := func(sites, domains int, m sitemodel.Marker) config {
		return config{Sites: sites, Domains: domains, Begin: sitemodel.Alone, Marker: m, OnlyEastRestored: true}
	}
	return []run{
		{"planned", two, budget{Stops: 1, Handovers: 2, Messages: 1, Repeats: 1}, budget{Stops: 1, Handovers: 2, Messages: 3, Repeats: 1}},
		{"planned, by files", two, budget{Handovers: 2, Cancels: 1, Files: 2}, budget{Stops: 1, Handovers: 2, Cancels: 1, Files: 2, Repeats: 1}},
		{"unplanned", two, budget{Stops: 3, TakeOvers: 2, Messages: 1}, budget{Stops: 3, TakeOvers: 2, Messages: 1, Files: 1}},
		{"unplanned, again and again", two, budget{Stops: 4, TakeOvers: 3}, budget{Stops: 4, TakeOvers: 3, Messages: 1}},
		{"unplanned, clocks still", still, budget{Stops: 2, TakeOvers: 2, Messages: 1}, budget{Stops: 3, TakeOvers: 2, Messages: 1, Repeats: 1}},
		{"a false word", config{Sites: 2, Domains: 1, FalseWord: true}, budget{Stops: 1, TakeOvers: 2, Messages: 1}, budget{Stops: 2, TakeOvers: 2, Messages: 1}},
		{"restored, and a take-over", two, budget{Stops: 1, Restores: 1, TakeOvers: 1, Messages: 1}, budget{Stops: 2, Restores: 1, TakeOvers: 1, Messages: 1, Repeats: 1}},
		{"restored, and a handover", two, budget{Restores: 1, Handovers: 1, Messages: 2}, budget{Stops: 1, Restores: 1, Handovers: 1, Messages: 2}},
		{"restored, and a handover, clocks still", still, budget{Restores: 1, Handovers: 1, Messages: 1, Repeats: 1}, budget{Restores: 1, Handovers: 2, Messages: 2, Repeats: 1}},
		{"restored, and both", two, budget{Stops: 1, Restores: 1, TakeOvers: 1, Handovers: 1}, budget{Stops: 1, Restores: 1, TakeOvers: 1, Handovers: 1, Messages: 1}},
		{"restored twice, and a take-over", two, budget{Stops: 1, Restores: 2, TakeOvers: 1}, budget{Stops: 1, Restores: 2, TakeOvers: 1, Handovers: 1}},
		{"restored twice, and a handover", two, budget{Restores: 2, Handovers: 1}, budget{Restores: 2, Handovers: 1, Messages: 1}},
		{"restored twice, and no standby", two, budget{Restores: 2, Standbys: 1}, budget{Restores: 2, Standbys: 2, Messages: 1}},
		{"without a standby", two, budget{Stops: 1, TakeOvers: 1, Standbys: 2, Messages: 1, Repeats: 1}, budget{Stops: 1, TakeOvers: 1, Standbys: 2, Messages: 2, Repeats: 1}},
		{"without a standby, restored", two, budget{Restores: 1, Standbys: 1, Messages: 1}, budget{Stops: 1, Restores: 1, TakeOvers: 1, Standbys: 2, Messages: 1}},
		{"restored from before a standby, with the memory", alone(1, sitemodel.Kept), budget{Stops: 1, Restores: 1, TakeOvers: 1, Standbys: 1}, budget{Stops: 1, Restores: 1, TakeOvers: 1, Handovers: 1, Standbys: 1, Messages: 1}},
		{"restored from before a standby, without it", alone(1, sitemodel.Lost), budget{Stops: 1, Restores: 1, TakeOvers: 1, Standbys: 1, Messages: 1}, budget{Stops: 1, Restores: 1, TakeOvers: 1, Handovers: 1, Standbys: 1, Messages: 1}},
		{"restored from before a domain, with the memory", alone(2, sitemodel.Kept), budget{Restores: 1, Handovers: 1, Messages: 1}, budget{Stops: 1, Restores: 1, TakeOvers: 1, Handovers: 1}},
		{"restored from before a domain, without it", alone(2, sitemodel.Lost), budget{Restores: 1, Handovers: 1, Messages: 1}, budget{Stops: 1, Restores: 1, TakeOvers: 1, Handovers: 1, Messages: 1}},
		{"restored from before a domain, and a late message", alone(2, sitemodel.Lost), budget{Stops: 1, Restores: 1, TakeOvers: 1, Standbys: 1, Messages: 1}, budget{Stops: 1, Restores: 1, TakeOvers: 1, Standbys: 1, Messages: 1}},
		{"restored, with histories", config{Sites: 2, Domains: 1, Histories: true}, budget{Restores: 1, Handovers: 1, Messages: 1}, budget{Stops: 1, Restores: 1, Handovers: 1, Messages: 1}},
		{"snapshot, and a handover", alone(2, sitemodel.Snapshot), budget{Restores: 1, Handovers: 1}, budget{Restores: 1, Handovers: 1, Messages: 1}},
		{"snapshot, and a late message", alone(1, sitemodel.Snapshot), budget{Restores: 1, Standbys: 1, Messages: 1}, budget{Stops: 1, Restores: 1, TakeOvers: 1, Standbys: 1, Messages: 1}},
		{"snapshot, and a take-over", alone(1, sitemodel.Snapshot), budget{Stops: 1, Restores: 1, TakeOvers: 1, Standbys: 1}, budget{Stops: 1, Restores: 1, TakeOvers: 1, Standbys: 1, Handovers: 1}},
		{"snapshot, and the way back", config{Sites: 2, Domains: 1, Marker: sitemodel.Snapshot}, budget{Stops: 1, Restores: 1, TakeOvers: 1, Handovers: 1}, budget{Stops: 1, Restores: 1, TakeOvers: 1, Handovers: 1}},
		{"snapshot, cut off", east(2, 2, sitemodel.SnapshotCutOff), budget{Restores: 1, Handovers: 1}, budget{Stops: 1, Restores: 1, Handovers: 1}},
		{"snapshot, three sites", east(3, 1, sitemodel.Snapshot), budget{Restores: 1, Standbys: 1}, budget{Restores: 1, Handovers: 1}},
		{"snapshot, three sites, cut off", east(3, 1, sitemodel.SnapshotCutOff), budget{Restores: 1, Standbys: 1}, budget{Restores: 1, Handovers: 1}},
		{"destroyed", two, budget{Stops: 1, Restores: 1, Destroyed: 1, Standbys: 1}, budget{Stops: 2, Restores: 1, Destroyed: 1, Handovers: 1, Standbys: 1}},
		{"two domains", config{Sites: 2, Domains: 2, Begin: sitemodel.Crossed}, budget{Stops: 1, TakeOvers: 1, Handovers: 1, Messages: 1}, budget{Stops: 2, TakeOvers: 2, Handovers: 1}},
		{"a domain inside a domain", nested, budget{Stops: 1, TakeOvers: 1, Handovers: 1, Standbys: 1}, budget{Stops: 1, TakeOvers: 1, Handovers: 1, Standbys: 1, Messages: 1}},
		{"a domain inside a domain, restored", nested, budget{Restores: 1, Handovers: 1, Standbys: 1}, budget{Restores: 1, Handovers: 1, Standbys: 1, Messages: 1}},
		{"a domain inside a domain, clocks still", config{Sites: 2, Domains: 2, ClocksStill: true}, budget{Stops: 1, TakeOvers: 1, Standbys: 1, Messages: 1}, budget{Stops: 2, TakeOvers: 2, Standbys: 1}},
		{"three levels of domains", config{Sites: 2, Domains: 3}, budget{Handovers: 2, Messages: 1}, budget{Stops: 1, TakeOvers: 1, Handovers: 2}},
		{"three sites", three, budget{Stops: 1, TakeOvers: 1, Handovers: 2}, budget{Stops: 1, TakeOvers: 1, Handovers: 2, Messages: 1}},
		{"three sites, late messages", three, budget{Handovers: 2, Messages: 1}, budget{Handovers: 3, Messages: 1, Files: 1}},
		{"three sites, destroyed", three, budget{Stops: 1, Destroyed: 1, Standbys: 1}, budget{Stops: 2, Destroyed: 1, TakeOvers: 1, Standbys: 1, Handovers: 1}},
		{"three sites, restored after a move", three, budget{Restores: 1, Handovers: 1}, budget{Restores: 1, Handovers: 1, Messages: 1}},
		{"three sites, restored after a new standby", three, budget{Restores: 1, Standbys: 2}, budget{Stops: 1, Restores: 1, TakeOvers: 1, Standbys: 2}},
		{"three sites, a domain inside a domain", config{Sites: 3, Domains: 2}, budget{Handovers: 2}, budget{Handovers: 2, Messages: 1}},
		{"joining", joining, budget{Handovers: 1, Messages: 1}, budget{Stops: 1, TakeOvers: 1, Handovers: 1, Messages: 1}},
		{"joining, and a take-over", joining, budget{Stops: 1, TakeOvers: 1, Standbys: 1}, budget{Stops: 2, TakeOvers: 1, Standbys: 1, Handovers: 1}},
		{"joining, restored", joining, budget{Restores: 1, Handovers: 1}, budget{Restores: 1, Handovers: 1, Messages: 1}},
	}
}

func isLongRun() bool { return os.Getenv("LONG") != "" }

func requireSafe(t *testing.T, name string, got sitemodel.Result) {
	t.Logf("%s: %d states", name, got.States)
	if got.Broken != "" {
		t.Fatalf("\n%s\n=> %s", strings.Join(got.Story, "\n"), got.Broken)
	}
	require.Greater(t, got.States, 100, "the moves must be possible")
}

func TestSitesKeepTheirPromisesInEveryOrder(t *testing.T) {
	for _, r := range listRuns() {
		r.config.Budget = r.short
		if isLongRun() {
			r.config.Budget, r.config.SlowHolders = r.long, true
		}
		t.Run(r.name, func(t *testing.T) { requireSafe(t, r.name, sitemodel.Search(r.config)) })
	}
}

func TestS4_NoReplicaIsInAfterItsSiteWasDown(t *testing.T) {
	requireSafe(t, "two replicas of one site", sitemodel.SearchReplicas(isLongRun()))
}

// TestTheSearchFindsEachLimit has what no rule can prevent.
func TestTheSearchFindsEachLimit(t *testing.T) {
	for _, limit := range []struct {
		name, broken string
		config       config
	}{
		{"two take-overs while no clock moves", "an epoch falls",
			config{Sites: 2, Domains: 1, ClocksStill: true, Order: true, Budget: budget{Stops: 1, TakeOvers: 1}}},
		{"a restore that nobody notices", "two owners",
			config{Sites: 2, Domains: 1, Marker: sitemodel.Unnoticed, Budget: budget{Restores: 1}}},
		{"a restore whose outside memory is as old as the backup", "two sites grant",
			config{Sites: 2, Domains: 1, Begin: sitemodel.Alone, Marker: sitemodel.Outdated, Budget: budget{Restores: 1, Standbys: 1, Stops: 1, TakeOvers: 1}}},
		{"a restore from before joining, without the memory", "forgotten that it is a site",
			config{Sites: 2, Domains: 1, Begin: sitemodel.Joining, Marker: sitemodel.Lost, Budget: budget{Restores: 1}}},
		{"a restored standby is told --destroyed, and a third site has the domain", "two ",
			config{Sites: 3, Domains: 1, Marker: sitemodel.Lost, Budget: budget{Stops: 1, Restores: 1, Destroyed: 1, Handovers: 1}}},
	} {
		t.Run(limit.name, func(t *testing.T) {
			if limit.config.Sites == 3 && !isLongRun() {
				t.Skip("needs LONG=1")
			}
			got := sitemodel.Search(limit.config)
			require.Contains(t, got.Broken, limit.broken, "after %d states", got.States)
			t.Logf("limit, %s: found after %d states\n%s\n%s", limit.name, got.States, strings.Join(got.Story, "\n"), got.Broken)
		})
	}
}
