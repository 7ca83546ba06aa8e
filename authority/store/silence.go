package store

import "time"

// Silence is what a database knows at a start about how long a session can act after its last
// heartbeat: for its ttl and the lock delay.
type Silence struct {
	Stored   time.Duration // Longest at the last start
	LostAt   time.Time     // when sessions were last lost, or may have been
	Pausing  bool          // no replica has waited out the pause since then
	Replicas time.Duration // the longest that any replica with a row allows
	Sessions time.Duration // the longest of any stored session
	Outside  time.Duration // Longest according to the restore marker
}

// Longest returns how long any session can act that is stored or was lost in a data loss. lost says
// that the start itself has found that sessions were lost, or may have been.
//
// The result covers every session that can act. A stored one counts with its own ttl and lock delay.
// A lost one cannot be renewed, so it has expired when the former result has passed since the loss.
// One that is lost now was opened by a replica that has a row in this copy of the database, or by
// one that started after the copy was made, which the restore marker knows. So the result falls
// when no session needs the longer time any more, and only then.
func (s Silence) Longest(inc Incarnation, now time.Time, lost bool) time.Duration {
	longest := max(inc.Silence(), s.Replicas, s.Sessions)
	if s.Pausing || now.Sub(s.LostAt) < s.Stored {
		longest = max(longest, s.Stored)
	}
	if lost {
		longest = max(longest, s.Outside)
	}
	return longest
}
