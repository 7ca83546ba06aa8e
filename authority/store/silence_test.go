package store_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
)

func TestTheLongestSilenceFallsWhenNobodyNeedsItAnyMore(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	today := store.Incarnation{MaxTTL: time.Minute, LockDelay: time.Second}
	const hour, short = time.Hour, time.Minute + time.Second
	for name, c := range map[string]struct {
		known store.Silence
		lost  bool
		want  time.Duration
	}{
		"nothing is known":                       {store.Silence{}, false, short},
		"a replica allowed more":                 {store.Silence{Stored: hour, Replicas: hour}, false, hour},
		"a session has more":                     {store.Silence{Stored: hour, Sessions: hour}, false, hour},
		"nobody allowed more for a day":          {store.Silence{Stored: hour, Outside: hour}, false, short},
		"one that was forgotten may have more":   {store.Silence{Stored: hour, LostAt: now.Add(-59 * time.Minute)}, false, hour},
		"one that was forgotten is over":         {store.Silence{Stored: hour, LostAt: now.Add(-hour)}, false, short},
		"the clock was put back since":           {store.Silence{Stored: hour, LostAt: now.Add(hour)}, false, hour},
		"the copy is from before more was given": {store.Silence{Stored: short, Outside: hour}, true, hour},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, c.want, c.known.Longest(today, now, c.lost))
		})
	}
}

// file is a database that can be copied.
type file struct {
	known store.Silence // with what its last process allowed
	has   []int         // sessions, by index
}

// opened is a session that can act for so long after its last heartbeat.
type opened struct {
	silence time.Duration
	beat    time.Time
}

// yard is a database with the sessions that were ever opened.
type yard struct {
	now      time.Time
	db, copy file
	outside  time.Duration // the restore marker
	inc      store.Incarnation
	sessions []opened
}

// starts begins a process with any limits, and returns how long it waits for those who were forgotten.
func (y *yard) starts(lost bool) time.Duration {
	y.inc = store.Incarnation{MaxTTL: time.Duration(1+rand.N(60)) * time.Minute, LockDelay: time.Duration(1+rand.N(60)) * time.Second}
	y.db.known.Outside, y.db.known.Sessions = y.outside, 0
	for _, i := range y.db.has {
		y.db.known.Sessions = max(y.db.known.Sessions, y.sessions[i].silence)
	}
	longest := y.db.known.Longest(y.inc, y.now, lost)
	if lost {
		y.db.known.LostAt = y.now
	}
	y.db.known.Stored = longest
	y.db.known.Replicas = y.inc.Silence()
	y.outside = longest
	return longest
}

// works opens a session and renews some of those that the database has.
func (y *yard) works() {
	ttl := time.Duration(1+rand.N(int(y.inc.MaxTTL/time.Second))) * time.Second
	y.db.has = append(slices.Clone(y.db.has), len(y.sessions))
	y.sessions = append(y.sessions, opened{ttl + y.inc.LockDelay, y.now})
	for _, i := range y.db.has {
		if rand.N(2) == 0 {
			y.sessions[i].beat = y.now
		}
	}
}

// Somebody lowers and raises the limits with each start, and puts back any copy. Each start knows
// how long those can act whom the database has forgotten.
func TestNobodyActsForLongerThanTheLongestSilence(t *testing.T) {
	t.Parallel()
	for range 3000 {
		y := &yard{now: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)}
		y.starts(false)
		y.copy = y.db
		for range 40 {
			y.now = y.now.Add(time.Duration(rand.N(1200)) * time.Second)
			lost := false
			switch rand.N(6) {
			case 0:
			case 1:
				y.copy = y.db
				continue
			case 2:
				y.db, lost = y.copy, true
			default:
				y.works()
				continue
			}
			longest := y.starts(lost)
			for i, s := range y.sessions {
				left := s.beat.Add(s.silence).Sub(y.now)
				require.True(t, left <= longest || slices.Contains(y.db.has, i), "a forgotten session acts for %s more, the start knows of %s", left, longest)
			}
		}
	}
}
