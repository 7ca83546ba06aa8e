package storehealth

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

func TestHistory_AssessNode(t *testing.T) {
	t.Parallel()
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	failing := History{}.RecordState(at(105), at(100), false)
	ended := failing.RecordState(at(200), time.Time{}, false)
	onlySlow := History{}.RecordState(at(100), time.Time{}, true)
	stalled := History{}.WithStall(at(100), at(200))

	var well nodehealth.Health
	slow := nodehealth.Health{Renewal: nodehealth.Renewal{Usual: 2 * time.Second}}
	twice := func(cause nodehealth.Cause) nodehealth.Health {
		return nodehealth.Health{Uncertain: []nodehealth.Period{{Start: at(110), Cause: cause}, {Start: at(150), Cause: cause}}}
	}
	for name, c := range map[string]struct {
		history      History
		health       nodehealth.Health
		renewed, now int64
		want         nodehealth.Condition
	}{
		"late without a failure":  {History{}, well, 98, 150, nodehealth.Silent},
		"late during the failure": {failing, well, 98, 150, nodehealth.StoreFails},
		"late before it":          {failing, well, 50, 150, nodehealth.Silent},
		"late just after it":      {ended, well, 98, 205, nodehealth.StoreFails},
		"late long after it":      {ended, well, 98, 215, nodehealth.Silent},
		"late before a stall":     {stalled, well, 50, 201, nodehealth.Silent},
		"late just after a stall": {stalled, well, 98, 205, nodehealth.Reconnecting},
		"late long after a stall": {stalled, well, 98, 215, nodehealth.Silent},
		"late on a slow store":    {onlySlow, well, 98, 150, nodehealth.Silent},
		"slow on a slow store":    {onlySlow, slow, 150, 150, nodehealth.Well},
		"slow just after it":      {ended, slow, 250, 250, nodehealth.Well},
		"slow long after it":      {ended, slow, 400, 400, nodehealth.Slow},
		"unconfirmed during it":   {ended, twice(nodehealth.Unreachable), 400, 400, nodehealth.Well},
		"paused during it":        {ended, twice(nodehealth.StoodStill), 400, 400, nodehealth.Flapping},
	} {
		session := lease.Session{ID: "session", TTL: 15 * time.Second, ExpiresAt: at(c.renewed + 15)}
		require.Equal(t, c.want, c.history.AssessNode(c.health, session, at(c.now)).Condition, name)
	}
}
