//go:build linux

package run

import (
	"errors"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/moment"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

var errTimeUsedUp = errors.New("--for, counted from --since, has ended during the wait")

func (f *acquireFlags) parseSince(text string) (err error) {
	f.since, err = moment.Last(text, time.Now())
	if err != nil {
		return errors.New(moment.Problem(err))
	}
	return nil
}

// findEndOfLease returns when --for ends if it counts from --since, or else 0. That time often is from the
// clock of another machine, so one that cannot be right counts as now.
func (f *acquireFlags) findEndOfLease(r *scopeRun) boottime.Instant {
	if f.since.IsZero() {
		return 0
	}
	used := max(r.clock.Now().Sub(f.since), 0)
	if used >= f.limit.Time {
		r.app.Say("--since %s: --for %s has ended already, so it counts from now. Check the clock of this machine", moment.Format(f.since), show.ShortDuration(f.limit.Time))
		used = 0
	}
	return r.clock.Boot().Add(f.limit.Time - used)
}

// remainingTime returns how long a lease lasts that is granted now.
func (f *acquireFlags) remainingTime(r *scopeRun, endsAt boottime.Instant) (time.Duration, error) {
	if endsAt == 0 {
		return f.limit.Time, nil
	}
	left := endsAt.Sub(r.clock.Boot()).Round(time.Second)
	if left <= 0 {
		return 0, errTimeUsedUp
	}
	return left, nil
}
