package storehealth

import (
	"cmp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

// testNode has its times in seconds.
type testNode struct {
	periods    [][2]int64 // start and end
	cause      nodehealth.Cause
	registered int64
	renewed    int64 // 0: just now
}

func assessFleet(nodes []testNode, nowSecond int64) (statuses []nodehealth.Status) {
	const ttl = 15 * time.Second
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	var sessions []lease.Session
	health := map[string]nodehealth.Health{}
	for i, n := range nodes {
		s := lease.Session{ID: strconv.Itoa(i), TTL: ttl, Registered: at(n.registered), ExpiresAt: at(cmp.Or(n.renewed, nowSecond)).Add(ttl)}
		h := nodehealth.Health{UncertainAfter: 9 * time.Second}
		for _, p := range n.periods {
			h.Uncertain = append(h.Uncertain, nodehealth.Period{Start: at(p[0]), Lasted: at(p[1]).Sub(at(p[0])), Cause: cmp.Or(n.cause, nodehealth.Unreachable)})
		}
		sessions = append(sessions, s)
		health[s.ID] = h
	}
	history := History{}.WithNodes(sessions, func(s lease.Session) nodehealth.Health { return health[s.ID] }, at(nowSecond))
	for _, s := range sessions {
		statuses = append(statuses, history.AssessNode(health[s.ID], s, at(nowSecond)))
	}
	return statuses
}

func TestHistory_SharedOutage(t *testing.T) {
	t.Parallel()
	var healthy testNode
	early := testNode{periods: [][2]int64{{100, 110}, {200, 260}}}
	late := testNode{periods: [][2]int64{{103, 114}, {202, 266}}}
	once := testNode{periods: early.periods[:1]}
	longer := testNode{periods: [][2]int64{{100, 150}, {200, 300}}}
	backToBack := testNode{periods: [][2]int64{{100, 101}, {109, 110}}}
	paused := testNode{periods: early.periods, cause: nodehealth.StoodStill}
	withNewSession := testNode{periods: early.periods, registered: 260}
	joinedLater := testNode{registered: 300}
	deadBefore := testNode{renewed: 20}
	silentSince := testNode{periods: once.periods, renewed: 192}

	for name, c := range map[string]struct {
		nodes []testNode
		now   int64
		want  nodehealth.Condition // of the first node
	}{
		"all of three":               {[]testNode{late, early, early}, 400, nodehealth.Well},
		"two of three":               {[]testNode{early, late, healthy}, 400, nodehealth.Well},
		"two of two":                 {[]testNode{early, late}, 400, nodehealth.Flapping},
		"two of four":                {[]testNode{early, late, healthy, healthy}, 400, nodehealth.Flapping},
		"one of three":               {[]testNode{early, healthy, healthy}, 400, nodehealth.Flapping},
		"one node counts once":       {[]testNode{backToBack, healthy, healthy}, 400, nodehealth.Flapping},
		"only the first is shared":   {[]testNode{early, once, once}, 400, nodehealth.Recovered},
		"longer than the outage":     {[]testNode{longer, early, late}, 400, nodehealth.Flapping},
		"paused during the outage":   {[]testNode{paused, early, late}, 400, nodehealth.Flapping},
		"sessions were replaced":     {[]testNode{withNewSession, withNewSession, withNewSession}, 400, nodehealth.Well},
		"most nodes joined later":    {[]testNode{early, late, late, joinedLater, joinedLater, joinedLater}, 400, nodehealth.Well},
		"dead nodes share nothing":   {[]testNode{early, healthy, deadBefore, deadBefore, deadBefore}, 400, nodehealth.Flapping},
		"another node stays silent":  {[]testNode{early, late, silentSince}, 400, nodehealth.Well},
		"it stays silent itself":     {[]testNode{silentSince, early, late}, 400, nodehealth.Silent},
		"others have yet to report":  {[]testNode{early, healthy, healthy}, 265, nodehealth.Recovered},
		"two nodes wait for nothing": {[]testNode{early, healthy}, 265, nodehealth.Flapping},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, c.want, assessFleet(c.nodes, c.now)[0].Condition)
		})
	}
}

func TestHistory_AllNodesNameTheSameOutage(t *testing.T) {
	t.Parallel()
	statuses := assessFleet([]testNode{{periods: [][2]int64{{100, 110}}}, {periods: [][2]int64{{101, 113}}}, {periods: [][2]int64{{103, 111}}}}, 400)

	want := []nodehealth.Outage{{Start: time.Unix(92, 0), End: time.Unix(111, 0)}}
	for _, status := range statuses {
		require.Equal(t, want, status.Outages)
		require.Equal(t, nodehealth.SharedOutage, status.Uncertain[0].Cause)
	}
}
