package localapi

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/transport/compat"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/storedrelease"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// maxCancelAge is below the 24 hours for which the journal keeps a connection that has ended.
const maxCancelAge = 23 * time.Hour

var errOldCancel = errors.New("its cancel is so old that the journal may have forgotten the connections of that time")

// CancelJournal is what StoredReleases needs of the journal.
type CancelJournal interface {
	streamRetractor
	Flush(ctx context.Context) error
}

// StoredReleases takes the releases of runs whose sidecar was away when their command ended.
type StoredReleases struct {
	Folder   storedrelease.Folder
	Effects  CancelJournal
	Failures *undelivered.Store
	Gate     *gate.Gate
	Clock    clock.Clock
	Log      *zap.Logger
}

// Restore is keeper.Config.StoredReleases. It returns a release only when the journal has its cancel on disk.
func (k *StoredReleases) Restore(holds []node.HoldRecord) map[ownership.Key]node.Ending {
	endings := map[ownership.Key]node.Ending{}
	for _, h := range holds {
		key, _ := ownership.ParseKey(h.Key) // no file has the zero key
		ending, err := k.restoreRelease(key, h, holds)
		if err != nil {
			k.Log.Warn("the release that a run has kept is ignored, so its command counts as killed", zap.Stringer("scope", h.Scope), zap.Error(err))
		}
		if ending != nil {
			endings[key] = *ending
		}
	}
	return endings
}

// restoreRelease returns nil if the hold has none.
func (k *StoredReleases) restoreRelease(key ownership.Key, h node.HoldRecord, holds []node.HoldRecord) (*node.Ending, error) {
	encoded, err := k.Folder.Read(key)
	if encoded == nil {
		return nil, err
	}
	release := &pb.LocalReleaseRequest{}
	if err := proto.Unmarshal(encoded, release); err != nil {
		return nil, err
	}
	if err := compat.Receive(compat.Sidecar, release); err != nil {
		return nil, err
	}
	ending, err := parseEnding(release)
	if err != nil {
		return nil, err
	}
	isOld := func(at *timestamppb.Timestamp) bool { return k.Clock.Now().Sub(at.AsTime()) > maxCancelAge }
	if slices.ContainsFunc(release.GetCancelledAt(), isOld) {
		return nil, errOldCancel
	}
	for _, lease := range listJobLeases(h, holds) {
		retractStreams(k.Effects, lease, release)
	}
	if err := k.Effects.Flush(context.Background()); err != nil {
		return nil, err
	}
	if k.copyFailureOfRequest(key, h, holds) {
		ending = withoutSuccess(ending)
	}
	return &ending, nil
}

// copyFailureOfRequest reports whether bytes were dropped under a scope of the request of h. A retry of the release
// then finds that under its key.
func (k *StoredReleases) copyFailureOfRequest(key ownership.Key, h node.HoldRecord, holds []node.HoldRecord) bool {
	for _, other := range holds {
		otherKey, _ := ownership.ParseKey(other.Key) // the zero key has no failure
		if failure := k.Failures.Find(otherKey); failure != nil && isOfRequest(h, other) {
			_, _ = k.Failures.Add(key, *failure) // the file of the other hold stays
			return true
		}
	}
	return false
}

func isOfRequest(h, other node.HoldRecord) bool {
	return other.Key == h.Key || h.Set != "" && other.Set == h.Set
}

// listJobLeases returns the leases for which a cancel of h counts: those of its request and of its job.
func listJobLeases(h node.HoldRecord, holds []node.HoldRecord) (leases []string) {
	for _, other := range holds {
		if isOfRequest(h, other) || hasMember(h, other) || hasMember(other, h) {
			leases = append(leases, other.Lease)
		}
	}
	return leases
}

// hasMember is false for a member that has joined after the record was stored.
func hasMember(h, member node.HoldRecord) bool {
	return h.StoredJob != nil && slices.Contains(strings.Fields(h.StoredJob.Members), member.Key)
}

// removeWithHolds deletes the files of a former sidecar, each when its hold has ended.
func (k *StoredReleases) removeWithHolds(restored []node.Held) {
	var keys []ownership.Key
	for _, h := range restored {
		keys = append(keys, h.Term.Key)
		k.removeWithHold(h.Term.Key)
	}
	k.Folder.RemoveOthers(keys)
}

func (k *StoredReleases) removeWithHold(key ownership.Key) {
	k.Gate.OnForget(key, func() { go k.Folder.Remove(key) }) // the keeper must not wait for the disk
	if k.Gate.Term(key).State == "" {                        // it was forgotten before
		k.Folder.Remove(key)
	}
}

// serveReleaseFile responds to a failure by closing the connection. The run then keeps nothing.
func (v *service) serveReleaseFile(ctx context.Context, conn epipeIgnoringConn) {
	run := &jobnet.Stream{UnixConn: conn.UnixConn}
	var request jobnet.ReleaseFileRequest
	if err := run.Receive(&request); err != nil {
		return
	}
	key, term, err := v.findCallerTerm(ctx, request.HoldKey)
	if err != nil {
		return
	}
	kept := v.s.cfg.StoredReleases
	file, err := kept.Folder.Open(key)
	if err != nil {
		kept.Log.Warn("a run cannot keep its release while the sidecar is away", zap.Stringer("scope", term.Scope), zap.Error(err))
		return
	}
	kept.removeWithHold(key)
	_ = run.SendSocket(file) // the run may have ended
}
