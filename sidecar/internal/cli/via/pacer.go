package via

import (
	"sync"
	"sync/atomic"
	"time"
)

// Pings and permits share one byte stream with the data of all connections, and wait behind what is in flight. So each
// side sends its data in batches, and limits the number of batches that the other side has not confirmed.
const (
	batchSize = 128 << 10
	// maxBatches bounds the memory of a connection whose reader stalls: see maxStreamWindow.
	maxBatches = 8
	// slowestBatchTime is how long a batch takes on the slowest link that must not cost a job its permit, at 26 KB/s.
	// With the installed times, a permit has 6 s left when the next one is due, and a late heartbeat or ping can take
	// one of them. So on a slower link, even a single batch can end such a job.
	slowestBatchTime = 5 * time.Second
	// maxBatchDelay is how long a confirmation may take on a link that is not yet full.
	maxBatchDelay = 500 * time.Millisecond
)

// maxStreamWindow is how much yamux buffers for one connection. It reopens a window only when half of it is read, so
// only twice the data in flight never stalls the sender.
const maxStreamWindow = 2 * maxBatches * batchSize

// limitBatches returns how many batches may be in flight: as many as the slowest link delivers in the time that the
// permit has left. One is always allowed, also without a permit.
func limitBatches(permitLeft time.Duration) int {
	batches := min(permitLeft/slowestBatchTime, maxBatches)
	return max(int(batches), 1)
}

// pacer limits the data in flight in one direction, for all connections together. The zero value has no permit.
type pacer struct {
	// termAt is when the permit of the job runs out. It is not under mu, which a waiting sender holds.
	termAt atomic.Pointer[time.Time]

	mu sync.Mutex
	// batchBytes is the size of the open batch.
	batchBytes int
	// inFlight has a channel for each closed batch, oldest first. It receives the delay of the confirmation.
	inFlight []chan time.Duration
	// fastBatches counts the confirmations since the last slow one. Each allows one more batch, so the data in flight
	// doubles with each round trip until the link is full.
	fastBatches int
}

// setPermit says how long the permit of the job lasts from now. It never blocks.
func (p *pacer) setPermit(left time.Duration) { p.termAt.Store(new(time.Now().Add(left))) }

// awaitRoom blocks until so many bytes may be sent. ping must return when the other side has all earlier data.
func (p *pacer) awaitRoom(size int, ping func() (time.Duration, error)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.batchBytes+size > batchSize {
		p.closeBatchLocked(ping)
		for len(p.inFlight) >= p.countAllowedBatchesLocked() {
			p.awaitOldestBatchLocked()
		}
	}
	p.batchBytes += size
}

func (p *pacer) closeBatchLocked(ping func() (time.Duration, error)) {
	confirmed := make(chan time.Duration, 1)
	p.inFlight = append(p.inFlight, confirmed)
	p.batchBytes = 0
	closedAt := time.Now() // the result of ping omits the wait for the buffers of ssh
	go func() {
		_, _ = ping() // the next write reports a broken session
		confirmed <- time.Since(closedAt)
	}()
}

func (p *pacer) awaitOldestBatchLocked() {
	delay := <-p.inFlight[0]
	p.inFlight = p.inFlight[1:]
	if delay > maxBatchDelay {
		p.fastBatches = 0
		return
	}
	p.fastBatches++
}

func (p *pacer) countAllowedBatchesLocked() int {
	var permitLeft time.Duration
	if termAt := p.termAt.Load(); termAt != nil {
		permitLeft = time.Until(*termAt)
	}
	return min(1+p.fastBatches, limitBatches(permitLeft))
}
