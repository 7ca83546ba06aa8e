//go:build linux

package wrap

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The hold is uncertain at 9 s, TERM is due at 11 s, and the hard deadline is at 14 s.
func TestWhenAnAttemptToPauseIsGivenUp(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		canFreeze bool
		checks    []float64 // the attempt begins at the first, and is given up at the last
	}{
		"a slow process":                         {true, []float64{9, 10, 11, 12, 13, 13.9, 14}},
		"a process out of reach":                 {false, []float64{9, 10, 10.9, 11}},
		"a run that wakes after TERM":            {true, []float64{11.5, 12.5, 13.4, 14}},
		"a run that wakes after the deadline":    {true, []float64{20, 20.9, 21}},
		"a run that is paused in its attempt":    {true, []float64{9, 60, 60.9, 61}},
		"a slow run with a process out of reach": {false, []float64{9, 10.5, 12}},
		"a late run with a process out of reach": {false, []float64{9, 15}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			began := second(c.checks[0])
			line := Timeline{Hold: confirmed(), pause: gracePause{since: began, checkedAt: began}}
			line.Hold.GraceUntil = second(134)
			for i, at := range c.checks {
				line.prolongPauseAttempt(second(at), func() bool { return c.canFreeze })
				require.Equal(t, i < len(c.checks)-1, line.isGracePauseDue(second(at)), "at %v s", at)
			}
		})
	}
}

// The hard deadline is at 14 s, and the grace ends at 134 s.
func TestDescribeLatePause(t *testing.T) {
	t.Parallel()
	describe := func(pausedAt, lostAt float64) string {
		line := Timeline{Hold: confirmed(), pause: gracePause{committed: true, committedAt: second(pausedAt), deadline: second(14)}}
		line.Hold.GraceUntil = second(134)
		return line.describeLatePause(second(lostAt))
	}
	require.Contains(t, describe(15.5, 16), "reported late, 1.5s after the hard deadline")
	require.Contains(t, describe(13.75, 14), "reported late, only 250ms before the hard deadline")
	require.Empty(t, describe(9, 20), "the report was in time")
	require.Empty(t, describe(13.75, 134), "the hold had its whole grace")
}
