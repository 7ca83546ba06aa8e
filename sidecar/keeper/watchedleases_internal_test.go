package keeper

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/node"
)

// watchList is a journal that only knows which leases it watches.
type watchList struct {
	Effects
	has map[string]bool
}

func (w watchList) Watch(lease string)   { w.has[lease] = true }
func (w watchList) Unwatch(lease string) { delete(w.has, lease) }

func (w watchList) WatchOnly(leases []string) {
	for _, lease := range leases {
		w.Watch(lease)
	}
}

func TestWatchedLeases_LastWhileTheCacheMayHaveTheirCover(t *testing.T) {
	t.Parallel()
	type write struct {
		change         node.Change
		sync, isStored bool
	}
	cover := node.Cover{Lease: "L", Bypass: node.BypassNone}
	deletion := write{change: node.DeleteCover("L"), isStored: true}
	heartbeat := write{change: node.SessionRecord{}, sync: true, isStored: true}
	for _, tt := range []struct {
		name      string
		writes    []write
		isWatched bool
	}{
		{"a deletion that is durable", []write{deletion, heartbeat}, false},
		{"a deletion that a power loss can undo", []write{deletion}, true},
		{"a sync that has failed", []write{deletion, {change: node.SessionRecord{}, sync: true}}, true},
		{"a deletion that has failed", []write{{change: node.DeleteCover("L")}, heartbeat}, true},
		{"a grant from the queue before the sync", []write{deletion, {change: cover, isStored: true}, heartbeat}, true},
		{"a grant from the queue after the sync", []write{deletion, heartbeat, {change: cover, isStored: true}}, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			journal := watchList{has: map[string]bool{}}
			leases := newWatchedLeases(journal, []node.Cover{cover, {Lease: "not confined"}})
			for _, w := range tt.writes {
				leases.followWrite(node.Write{Changes: []node.Change{w.change}, Sync: w.sync}, w.isStored)
			}
			require.Equal(t, tt.isWatched, journal.has["L"])
			require.NotContains(t, journal.has, "not confined")
		})
	}
}
