package via

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/yamux"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
)

// What a new permit has left, with the installed times and with those of docs/guides/via.md.
const (
	installedPermit = 9200 * time.Millisecond
	guidePermit     = 44 * time.Second
)

func TestLimitBatches_FollowsThePermit(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		left time.Duration
		want int
	}{
		{"expired", -time.Minute, 1},
		{"no permit", 0, 1},
		{"installed times", installedPermit, 1},
		{"just too short for two", 10*time.Second - 1, 1},
		{"just enough for two", 10 * time.Second, 2},
		{"times of the guide", guidePermit, 8},
		{"times of the guide, in an outage of 30 s", guidePermit - 30*time.Second, 2},
		{"longer than the memory allows", time.Hour, 8},
	} {
		t.Run(tc.name, func(t *testing.T) {
			require.Equal(t, tc.want, limitBatches(tc.left))
		})
	}
}

// fakeLink carries the batches of a pacer one after the other, in the time of a synctest bubble.
type fakeLink struct {
	pacer     pacer
	roundTrip time.Duration
	batchTime time.Duration
	idleAt    time.Time // when it has carried all that was sent
}

// send sends so many batches, and renews the permit before each. It returns the longest that a permit would have waited.
func (l *fakeLink) send(batches int, permit time.Duration) (longestDelay time.Duration) {
	for range batches {
		l.pacer.setPermit(permit)
		confirmedAt := l.idleAt.Add(l.roundTrip)
		l.pacer.awaitRoom(batchSize, func() (time.Duration, error) {
			<-time.After(time.Until(confirmedAt))
			return 0, nil
		})
		if l.idleAt.Before(time.Now()) {
			l.idleAt = time.Now()
		}
		l.idleAt = l.idleAt.Add(l.batchTime)
		longestDelay = max(longestDelay, time.Until(l.idleAt))
	}
	return longestDelay
}

// drain lets the goroutines of the last pings end.
func (l *fakeLink) drain() {
	for len(l.pacer.inFlight) > 0 {
		l.pacer.awaitOldestBatchLocked()
	}
}

func TestPacer_FillsADistantLink(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &fakeLink{roundTrip: 30 * time.Millisecond, batchTime: time.Millisecond}
		defer l.drain()
		start := time.Now()
		l.send(40<<20/batchSize, guidePermit)
		require.Less(t, time.Since(start), 1400*time.Millisecond)
	})
}

func TestPacer_KeepsThePermitWhenTheLinkBecomesSlow(t *testing.T) {
	t.Parallel()
	for _, permit := range []time.Duration{installedPermit, 22 * time.Second, guidePermit, time.Hour} {
		t.Run(permit.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := &fakeLink{roundTrip: 30 * time.Millisecond, batchTime: time.Millisecond}
				defer l.drain()
				l.send(100, permit)
				l.batchTime = slowestBatchTime
				require.Less(t, l.send(2*maxBatches, permit), permit)
				require.Equal(t, slowestBatchTime, l.send(10, permit), "only one batch is in flight on a slow link")
			})
		})
	}
}

func TestPacer_SendsOneBatchAtATimeOnALinkThatIsAlwaysSlow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &fakeLink{roundTrip: 30 * time.Millisecond, batchTime: time.Second}
		defer l.drain()
		require.Equal(t, time.Second, l.send(20, guidePermit))
	})
}

func TestPacer_ShrinksWhileThePermitIsNotRenewed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := &pacer{fastBatches: maxBatches}
		require.Equal(t, 1, p.countAllowedBatchesLocked(), "before the first permit")
		p.setPermit(guidePermit)
		require.Equal(t, 8, p.countAllowedBatchesLocked())
		<-time.After(30 * time.Second)
		require.Equal(t, 2, p.countAllowedBatchesLocked())
	})
}

func TestPacer_LimitsAllConnectionsTogether(t *testing.T) {
	t.Parallel()
	p := &pacer{fastBatches: maxBatches}
	p.setPermit(time.Hour)
	pinged := make(chan struct{}, 100)
	confirm := make(chan struct{})
	ping := func() (time.Duration, error) {
		pinged <- struct{}{}
		<-confirm
		return 0, nil
	}
	var sent atomic.Int64
	var connections sync.WaitGroup
	for range 200 {
		connections.Go(func() {
			p.awaitRoom(maxFrameSize, ping)
			sent.Add(maxFrameSize)
		})
	}
	for range maxBatches {
		<-pinged
	}
	sentUnconfirmed := sent.Load()
	close(confirm)
	connections.Wait()
	require.LessOrEqual(t, sentUnconfirmed, int64(maxBatches*batchSize))
}

func TestPermit_ReachesThePacerOfEachSide(t *testing.T) {
	t.Parallel()
	const pingAge = 10 * time.Second
	for _, tc := range []struct {
		name   string
		permit Permit
		want   time.Duration
	}{
		{"counts from its ping", Permit{TermAfter: 100 * time.Second, KillAfter: time.Hour}, 82 * time.Second},
		{"ends at an earlier kill", Permit{TermAfter: time.Hour, KillAfter: 100 * time.Second}, 82 * time.Second},
		{"revoked", Permit{TermAfter: time.Hour, KillAfter: time.Hour, IsRevoked: true}, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				permit := tc.permit
				permit.Ping = readClock() - pingAge

				c := clocktest.New(time.Now())
				server := &Server{link: &link{queue: make(chan message, 1)}, clock: c}
				server.state = JobState{LastPing: permit.Ping, LastPingAt: c.Boot().Add(-pingAge)}
				server.SendPermit(permit)
				require.Equal(t, tc.want, time.Until(*server.link.pacer.termAt.Load()))

				job := &session{link: &link{}, command: &command{group: &fakeGroup{}}}
				job.acceptPermit(permit)
				left := time.Until(*job.link.pacer.termAt.Load())
				require.LessOrEqual(t, left, tc.want)
				require.GreaterOrEqual(t, left, tc.want-(readClock()-permit.Ping-pingAge)) // the job reads the real clock
			})
		})
	}
}

func TestNewSessionConfig_LetsOneConnectionUseAllBatches(t *testing.T) {
	t.Parallel()
	near, far := net.Pipe()
	client, err := yamux.Client(near, newSessionConfig())
	require.NoError(t, err)
	defer client.Close()
	server, err := yamux.Server(far, newSessionConfig())
	require.NoError(t, err)
	upload, err := client.OpenStream()
	require.NoError(t, err)
	download, err := server.AcceptStream()
	require.NoError(t, err)

	for _, stream := range []*yamux.Stream{upload, download} {
		require.NoError(t, stream.SetWriteDeadline(time.Now().Add(time.Minute)))
		_, err := stream.Write(make([]byte, maxBatches*batchSize)) // nobody reads
		require.NoError(t, err)
	}
}
