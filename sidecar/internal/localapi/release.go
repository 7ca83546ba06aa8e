package localapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// withUncancellableRelease lets a release complete although its caller has disconnected. While the
// sidecar was paused, the caller may have waited for as long as the lease lived.
func withUncancellableRelease(calls http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == pb.LocalService_Release_FullMethodName {
			r = r.WithContext(context.WithoutCancel(r.Context()))
		}
		calls.ServeHTTP(w, r)
	})
}

// listener accepts connections that are read to their end.
type listener struct{ net.Listener }

func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if unix, ok := conn.(*net.UnixConn); ok {
		return epipeIgnoringConn{unix}, err
	}
	return conn, err
}

// epipeIgnoringConn is a connection whose peer may have disconnected. Otherwise net/http would
// close it at the first failed write, before the last request is read.
type epipeIgnoringConn struct{ *net.UnixConn }

func (c epipeIgnoringConn) Write(text []byte) (int, error) {
	n, err := c.UnixConn.Write(text)
	if errors.Is(err, syscall.EPIPE) {
		return len(text), nil
	}
	return n, err
}

// runningReleases are the holds for which one connection has a call of Release open. The process would
// not identify the caller: one that forwards the socket is the peer of many.
type runningReleases struct{ keys sync.Map }

type runningReleasesKey struct{}

// withRunningReleases prepares the context of a new connection.
func withRunningReleases(ctx context.Context) context.Context {
	return context.WithValue(ctx, runningReleasesKey{}, &runningReleases{})
}

// markRelease records that the connection of a call releases a hold, until unmark is called.
func markRelease(ctx context.Context, key ownership.Key) (unmark func()) {
	running, ok := ctx.Value(runningReleasesKey{}).(*runningReleases)
	if !ok {
		return func() {}
	}
	running.keys.Store(key, nil)
	return func() { running.keys.Delete(key) }
}

// isEchoOfRelease reports whether n would only tell the connection of a stream that it has called Release.
// A hold with a grace gets every event, because its client follows it during the release.
func isEchoOfRelease(ctx context.Context, last, n *node.Notice) bool {
	if last.State != ownership.Owned || n.State != ownership.Releasing {
		return false
	}
	if n.Grace || n.Cleaning || len(n.More) > 0 {
		return false
	}
	hasSameTimes := n.Deadline == last.Deadline && n.GraceUntil == last.GraceUntil && n.EndsAt == last.EndsAt
	if !hasSameTimes || n.Reason != ownership.ReleasedByCaller {
		return false
	}
	running, ok := ctx.Value(runningReleasesKey{}).(*runningReleases)
	if !ok {
		return false
	}
	_, isRunning := running.keys.Load(n.Key)
	return isRunning
}

func parseEnding(r *pb.LocalReleaseRequest) (node.Ending, error) {
	if id := r.GetHandOnTo(); id != "" {
		if _, err := ulid.ParseStrict(id); err != nil {
			return node.Ending{}, &inputError{"hand_on_to", id, "must be the ULID of a request that waits"}
		}
	}
	result, err := parseJobResult(r)
	return node.Ending{
		Succeeded:   r.GetSucceeded() && result.Status == lease.JobSucceeded,
		HandOnTo:    r.GetHandOnTo(),
		NoWait:      r.GetNoWait(),
		Result:      result,
		Crashed:     r.GetCrashed(),
		Killed:      r.GetKilledAt() != nil,
		Bypassed:    r.GetBypassed(),
		RemoteEnded: r.GetRemoteEnded(),
	}, err
}

const (
	// maxCancels bounds the times in one release.
	maxCancels = 100
	// cancelLag is how much later than its processes a caller may notice a signal that all of them get.
	cancelLag = 500 * time.Millisecond

	cancelledReason = "it was open when its job was told to end; the work behind it may go on"
)

// addCancelOfTimeout takes the exit code of timeout(1) for a cancel, if a release names none.
func addCancelOfTimeout(r *pb.LocalReleaseRequest, now time.Time) {
	if r.GetExitCode() == lease.ExitTimedOut && len(r.GetCancelledAt()) == 0 {
		r.CancelledAt = append(r.CancelledAt, timestamppb.New(now))
	}
}

func (v *service) ReportCancel(ctx context.Context, r *pb.ReportCancelRequest) (*pb.ReportCancelResponse, error) {
	key, _, err := v.findCallerTerm(ctx, r.GetHoldKey())
	if err == nil {
		err = v.retractCancelledStreams(ctx, key, &pb.LocalReleaseRequest{CancelledAt: r.GetCancelledAt(), EndedFor: r.GetEndedFor()})
	}
	if err != nil {
		return nil, toStatus(err)
	}
	if len(r.GetCancelledAt()) > 0 && r.GetEndedFor() == "" {
		v.s.cfg.Keeper.ReportCancel(key)
	}
	return &pb.ReportCancelResponse{}, nil
}

// retractCancelledStreams makes the streams unknown that were open when the work under a hold was told to
// end, under each lease of its job. Their clients close them cleanly then, and the work on the other side may go on.
func (v *service) retractCancelledStreams(ctx context.Context, key ownership.Key, end *pb.LocalReleaseRequest) error {
	times := end.GetCancelledAt()
	if len(times) == 0 && end.GetKilledAt() == nil {
		return nil
	}
	if len(times) > maxCancels {
		return &inputError{"cancelled_at", fmt.Sprint(len(times)), fmt.Sprintf("must have at most %d times", maxCancels)}
	}
	terms, err := v.listTerms(ctx, key)
	if err != nil {
		return err
	}
	isOtherLease := func(t ownership.Term) bool {
		return !slices.ContainsFunc(terms, func(own ownership.Term) bool { return own.Lease == t.Lease })
	}
	ofJob, _ := v.s.cfg.ListJobHolds(key, isOtherLease) // the loss of a lease has cut its streams
	for _, t := range append(terms, ofJob...) {
		retractStreams(v.s.cfg.Effects, t.Lease, end)
	}
	v.s.cfg.Effects.AppendOutcomes()
	return nil
}

type streamRetractor interface {
	// RetractStreams makes the streams of a lease unknown that were open between two times.
	RetractStreams(lease string, from, to time.Time, reason string)
	// MarkWritesCut says that the job of a lease has not given up the writes that were open between two times.
	MarkWritesCut(lease string, from, to time.Time)
}

// retractStreams applies the cancels and the kill that a release names. A command that fails by itself has given up
// the writes of the processes that it leaves behind.
func retractStreams(effects streamRetractor, leaseID string, end *pb.LocalReleaseRequest) {
	killedAt := end.GetKilledAt()
	endedFor := cmp.Or(lease.Interruption(end.GetEndedFor()), lease.JobCancelled)
	wasToldToEnd := endedFor == lease.JobCancelled || endedFor == lease.JobLostLease
	for _, at := range end.GetCancelledAt() {
		from := at.AsTime().Add(-cancelLag)
		effects.RetractStreams(leaseID, from, at.AsTime(), cancelledReason)
		if wasToldToEnd || killedAt != nil {
			effects.MarkWritesCut(leaseID, from, at.AsTime())
		}
	}
	if killedAt != nil {
		effects.MarkWritesCut(leaseID, killedAt.AsTime().Add(-cancelLag), killedAt.AsTime())
	}
}

// listTerms returns the terms of all holds that the release of a key ends.
func (v *service) listTerms(ctx context.Context, key ownership.Key) ([]ownership.Term, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	notices, err := v.s.cfg.Keeper.Watch(ctx, key)
	if err != nil {
		return nil, err
	}
	n := <-notices // the present state comes at once
	return append([]ownership.Term{n.Term}, n.More...), ctx.Err()
}
