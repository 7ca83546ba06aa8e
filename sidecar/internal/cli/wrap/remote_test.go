//go:build linux

package wrap

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/via"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

type permitRecorder struct {
	RemoteJob
	sent []via.Permit
}

func (r *permitRecorder) SendPermit(p via.Permit) { r.sent = append(r.sent, p) }

func TestRenewPermit(t *testing.T) {
	t.Parallel()
	const s = time.Second
	at := func(d time.Duration) boottime.Instant { return boottime.Instant(time.Hour + d) }
	confirmedAt := func(d time.Duration, state ownership.State) client.Event {
		return client.Event{State: state, UncertainAt: at(d + 9*s), KillAt: at(d + 11*s), Deadline: at(d + 14*s)}
	}
	firstPing := via.JobState{LastPing: 500 * s, LastPingAt: at(1 * s)}
	laterPing := via.JobState{LastPing: 503 * s, LastPingAt: at(4 * s)}
	for name, test := range map[string]struct {
		hold client.Event
		job  via.JobState
		want []via.Permit
	}{
		"a renewal gives more time":  {confirmedAt(3*s, ownership.Owned), laterPing, []via.Permit{{Ping: 503 * s, TermAfter: 10 * s, KillAfter: 13 * s}}},
		"a deadline is not repeated": {confirmedAt(0, ownership.Owned), laterPing, nil},
		"a silent job gets no more":  {confirmedAt(3*s, ownership.Owned), firstPing, nil},
		"a released hold gives none": {confirmedAt(3*s, ownership.Releasing), laterPing, nil},
		"an earlier end is sent":     {confirmedAt(-2*s, ownership.Owned), firstPing, []via.Permit{{Ping: 500 * s, TermAfter: 8 * s, KillAfter: 11 * s}}},
		"a lost hold revokes it":     {confirmedAt(0, ownership.Lost), laterPing, []via.Permit{{Ping: 503 * s, TermAfter: 7 * s, IsRevoked: true}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			job := &permitRecorder{}
			w := &Watcher{Timeline: Timeline{Hold: confirmedAt(0, ownership.Owned)}}
			given := w.renewPermit(job, firstPing, permit{}, at(2*s))
			require.Equal(t, []via.Permit{{Ping: 500 * s, TermAfter: 10 * s, KillAfter: 13 * s}}, job.sent)

			job.sent = nil
			w.Timeline.Hold = test.hold
			w.renewPermit(job, test.job, given, at(4*s))

			require.Equal(t, test.want, job.sent)
		})
	}
}

// vanishingJob takes a long permit and a revoked one, and is gone then.
type vanishingJob struct {
	permitRecorder
	clock  clock.Clock
	events chan client.Event
	// wait is called before each wait of the watcher, once the job is gone.
	wait func()
}

func (j *vanishingJob) State() via.JobState {
	return via.JobState{LastPingAt: j.clock.Boot(), IsGone: len(j.sent) > 1}
}

func (j *vanishingJob) Changed() <-chan struct{} {
	if len(j.sent) == 1 {
		j.events <- client.Event{State: ownership.Lost}
		return nil
	}
	j.wait()
	changed := make(chan struct{})
	close(changed)
	return changed
}

func TestWatchRemote_WaitsForTheLongestPermit(t *testing.T) {
	t.Parallel()
	c := clocktest.New(time.Unix(100, 0))
	deadline := c.Boot().Add(time.Minute)
	hold := client.Event{State: ownership.Owned, UncertainAt: deadline, KillAt: deadline, Deadline: deadline}
	job := &vanishingJob{clock: c, events: make(chan client.Event, 1), wait: func() { c.Advance(time.Second) }}
	w := &Watcher{Clock: c, Say: t.Logf, Hold: Holding{Ctx: t.Context(), Events: job.events}, Timeline: Timeline{Hold: hold}}

	require.Nil(t, w.WatchRemote(job))

	require.True(t, job.sent[1].IsRevoked)
	require.Equal(t, deadline.Add(endReportTimeout), c.Boot())
}
