//go:build linux

package confine

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
)

// Under the default fence, the run captures each datagram that leaves the job, and queues it. The sidecar sends it
// from the twin of the job's socket (twins.go).

const (
	// quicPort stays closed. Its clients then take TCP, where the sidecar records an outcome.
	quicPort = 443
	// maxQueuedBytes bounds the datagrams that wait. Each counts with queueOverhead more bytes.
	maxQueuedBytes = 16 << 20
	queueOverhead  = 128
	// maxBatchBytes bounds one message to the sidecar.
	maxBatchBytes = 256 << 10
	// maxInOrder is the longest queue that keeps the order between flows. In a longer one that would cost a message for
	// each datagram. So a batch then takes those of its flow from the first maxSearched.
	maxInOrder  = 256
	maxSearched = 4096
	// maxUndecided bounds the datagrams on loopback that the job's kernel may be about to refuse.
	maxUndecided = 64
)

type datagram struct {
	flow
	payload    []byte
	capturedAt time.Time

	// The queue sets these.
	number int64
	sentAt boottime.Instant
}

func (d datagram) size() int { return len(d.payload) + queueOverhead }

// datagramQueue has the datagrams that the sidecar has yet to send.
type datagramQueue struct {
	network *Network
	added   chan struct{}

	undecided  []datagram     // only the reader of loopback uses it
	stream     *jobnet.Stream // only sendQueued uses it
	streamKeys []string       // with which it was opened

	mu      sync.Mutex
	queued  []datagram
	bytes   int
	removed int64
	dropped *flow // of a datagram for which the queue had no room
}

// noteOnLoopback keeps a datagram until the kernel says that the job has no socket for it.
func (q *datagramQueue) noteOnLoopback(d datagram) {
	d.payload = slices.Clone(d.payload)
	q.undecided = append(q.undecided[max(0, len(q.undecided)-maxUndecided):], d)
}

// addRefused takes the beginning of a datagram on loopback, as the job's kernel has quoted it.
func (q *datagramQueue) addRefused(quote datagram) {
	for i, d := range slices.Backward(q.undecided) {
		if d.flow == quote.flow && slices.Equal(d.payload[:min(len(d.payload), len(quote.payload))], quote.payload) {
			q.undecided = slices.Delete(q.undecided, i, i+1)
			q.add(d)
			return
		}
	}
}

func (q *datagramQueue) add(d datagram) {
	if d.to.Port() == quicPort {
		q.rejectFlow(d.flow, "that port stays closed, so that clients of HTTP/3 take TCP")
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes+d.size() > maxQueuedBytes {
		q.dropped = &d.flow
		return
	}
	clk := q.network.cfg.Clock
	d.sentAt = clk.Boot().Add(-max(clk.Now().Sub(d.capturedAt), 0)) // the run may have been paused since
	d.number = q.removed + int64(len(q.queued))
	d.payload = slices.Clone(d.payload)
	q.queued = append(q.queued, d)
	q.bytes += d.size()
	select {
	case q.added <- struct{}{}:
	default:
	}
}

func (q *datagramQueue) rejectFlow(sent flow, why string) {
	q.network.explainer.explainRefusedDatagram(sent.to, why)
	q.network.handshaker.rejectDatagram(sent, portUnreachable())
}

// sendQueued returns when ctx ends.
func (q *datagramQueue) sendQueued(ctx context.Context) {
	defer q.closeStream()
	for ctx.Err() == nil {
		first, payloads := q.peekBatch()
		if len(payloads) == 0 {
			select {
			case <-q.added:
			case <-ctx.Done():
			}
			continue
		}
		response := q.offerBatch(ctx, first, payloads)
		switch {
		case response.Failure != "":
			q.rejectFlow(first.flow, response.Failure)
			q.remove(len(payloads))
		case response.Sent > 0:
			q.remove(response.Sent)
		default: // the lease is not confirmed, or the sidecar is away
			_ = clock.Wait(ctx, q.network.cfg.Clock, sidecarPause) // ctx has the error
		}
	}
}

// peekBatch returns the first datagram, and the payloads of its flow from there on.
func (q *datagramQueue) peekBatch() (first datagram, payloads [][]byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.queued) == 0 {
		return first, nil
	}
	first = q.queued[0]
	bytes := 0
	for _, d := range q.queued[:min(len(q.queued), maxSearched)] {
		if d.flow != first.flow && len(q.queued) > maxInOrder {
			continue
		}
		bytes += d.size()
		if d.flow != first.flow || bytes > maxBatchBytes {
			break
		}
		payloads = append(payloads, d.payload)
	}
	return first, payloads
}

// remove takes the first datagrams of the first flow out of the queue.
func (q *datagramQueue) remove(count int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	var others []datagram
	for i := 0; i-len(others) < count; i++ {
		if d := q.queued[i]; d.flow == q.queued[0].flow {
			q.bytes -= d.size()
		} else {
			others = append(others, d)
		}
	}
	clear(q.queued[:count])
	q.queued = q.queued[count:]
	copy(q.queued, others)
	q.removed += int64(count)
}

// offerBatch returns the zero response if the sidecar gives none.
func (q *datagramQueue) offerBatch(ctx context.Context, first datagram, payloads [][]byte) (response jobnet.DatagramsResponse) {
	n := q.network
	socket, err := n.twins.lendTwin(first.flow)
	if err != nil {
		return jobnet.DatagramsResponse{Failure: err.Error()}
	}
	defer socket.Close() // unless it was sent
	if q.stream == nil {
		q.streamKeys = n.cfg.listKeys()
		q.stream, err = n.sidecar.openStream(ctx, jobnet.ConnectRequest{SendDatagrams: &jobnet.SendDatagramsRequest{}})
	}
	if errors.Is(err, jobnet.ErrOlderSidecar) { // Peer 0.9: it sends no datagrams.
		return jobnet.DatagramsResponse{Failure: err.Error()}
	}
	if err != nil {
		return response
	}
	stream := q.stream
	defer context.AfterFunc(ctx, func() { stream.Close() })()
	batch := jobnet.Datagrams{To: first.to, SentAt: first.sentAt, Payloads: payloads}
	batch.Names, batch.IsPlaceholder = n.names.listNames(first.to.Addr())
	if stream.SendWithSocket(batch, socket) != nil || stream.Receive(&response) != nil {
		q.closeStream()
	}
	if response.Failure != "" && !slices.Equal(q.streamKeys, n.cfg.listKeys()) { // another hold has the lease now
		q.closeStream()
		return jobnet.DatagramsResponse{}
	}
	return response
}

func (q *datagramQueue) closeStream() {
	if q.stream != nil {
		q.stream.Close()
		q.stream = nil
	}
}

// Measure implements delivery.Source. It counts datagrams.
func (q *datagramQueue) Measure() delivery.Progress {
	q.mu.Lock()
	defer q.mu.Unlock()
	p := delivery.Progress{Sent: q.removed + int64(len(q.queued)), Delivered: q.removed, Taken: q.removed}
	if len(q.queued) > 0 {
		p.Delivered = q.queued[0].number
	}
	return p
}

// flushDatagrams blocks until the sidecar has sent those that the job has sent so far.
func (n *Network) flushDatagrams(ctx context.Context) *undelivered.Failure {
	q := n.watcher.datagrams
	if q == nil {
		return nil
	}
	missed := n.watcher.mainCapture.catchUp() + n.watcher.loopbackCapture.catchUp()
	if missed > 0 && q.Measure().Sent > 0 {
		n.explainer.explainMissedDatagrams()
	}
	wait := delivery.Wait[*datagramQueue]{Clock: n.cfg.Clock, Timeout: n.settleTimeout, IsHeldBack: n.cfg.IsUncertain, OnPending: func(*datagramQueue) {}}
	stalled, pending := wait.Await(ctx, []*datagramQueue{q})
	first, _ := q.peekBatch()
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case len(stalled) > 0:
		return n.newFailure(first.to.String(), undelivered.NotPassedOn)
	case len(pending) > 0:
		return n.newFailure(first.to.String(), undelivered.Interrupted)
	case q.dropped != nil:
		return n.newFailure(q.dropped.to.String(), undelivered.TooManyDatagrams)
	}
	return nil
}
