package storeclock_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/storeclock"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

func TestReference_DoubtsAClockThatAnotherContradicts(t *testing.T) {
	t.Parallel()
	const h, s = time.Hour, time.Second
	type reading struct{ boot, storeError, ownError time.Duration }
	type doubt = reservation.ClockDoubt
	for name, c := range map[string]struct {
		readings []reading
		want     doubt
	}{
		"both are right":               {[]reading{{0, 0, 0}, {h, 0, 0}}, doubt{}},
		"they differ a little":         {[]reading{{0, 0, 0}, {h, 5 * s, 0}}, doubt{}},
		"the store steps ahead":        {[]reading{{0, 0, 0}, {s, 2 * h, 0}}, doubt{Ahead: 2 * h}},
		"the store steps back":         {[]reading{{0, 0, 0}, {s, -2 * h, 0}}, doubt{Behind: 2 * h}},
		"the store stays ahead":        {[]reading{{0, 0, 0}, {s, 2 * h, 0}, {100 * h, 2 * h, 0}}, doubt{Ahead: 2 * h}},
		"the store is ahead at start":  {[]reading{{0, 2 * h, 0}}, doubt{Ahead: 2 * h}},
		"the store is corrected":       {[]reading{{0, -2 * h, 0}, {s, 0, 0}}, doubt{}},
		"the replica is corrected":     {[]reading{{0, 0, -2 * h}, {s, 0, 0}}, doubt{}},
		"both step ahead":              {[]reading{{0, 0, 0}, {s, 2 * h, 2 * h}, {23 * h, 2 * h, 2 * h}}, doubt{Ahead: 2 * h}},
		"one follows the other":        {[]reading{{0, 0, 0}, {s, 2 * h, 0}, {h, 2 * h, 2 * h}}, doubt{Ahead: 2 * h}},
		"both step back and return":    {[]reading{{0, 0, 0}, {s, -2 * h, -2 * h}, {h, 0, 0}}, doubt{}},
		"both stay ahead for a day":    {[]reading{{0, 0, 0}, {s, 2 * h, 2 * h}, {24 * h, 2 * h, 2 * h}}, doubt{}},
		"both drift against boottime":  {[]reading{{0, 0, 0}, {h, 4 * s, 4 * s}, {2 * h, 8 * s, 8 * s}}, doubt{}},
		"the machine sleeps for hours": {[]reading{{0, 0, 0}, {9 * h, 0, 0}}, doubt{}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var reference storeclock.Reference
			var got doubt
			for _, r := range c.readings {
				store := wall.Add(r.boot + r.storeError)
				own := wall.Add(r.boot + r.ownError)
				at := boottime.Instant(r.boot)
				reference = reference.Observe(store, own, at)
				got = reference.Doubt(store, own, at)
			}
			require.Equal(t, c.want, got)
		})
	}
}
