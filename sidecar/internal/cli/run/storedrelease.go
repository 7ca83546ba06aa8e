//go:build linux

package run

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/storedrelease"
)

const (
	// storeReleaseAfter is how long a release may take before it is stored on disk. A shutdown may kill this
	// process long before it would give up.
	storeReleaseAfter = 200 * time.Millisecond
	// restartTime is how long a cancelled run then waits for a sidecar that is away. The run around it, or the
	// shutdown, waits for its end.
	restartTime = 2 * time.Second
)

var (
	errReleaseStored = errors.New("the sidecar is away, so the release is stored for its next start. Until then the next job cannot get the scope")
	errNoReleaseFile = errors.New("the sidecar has passed no file for the release")
)

// requestReleaseFile works in the background, so that it delays no command.
func (r *releaser) requestReleaseFile() {
	socket := r.app.Socket
	go func() {
		file, _ := jobnet.RequestReleaseFile(r.hold.Context(), socket, r.hold.Key()) // writeRelease reports a missing file.
		r.releaseFile.Store(file)
	}()
}

// releaseOrStore is Hold.Release, and stores a release that the sidecar may not have. It returns errReleaseStored if
// that is left to the next sidecar.
func (r *releaser) releaseOrStore(ctx context.Context, wasCancelled bool, request *pb.LocalReleaseRequest) (unknown int, _ error) {
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	store := sync.OnceValue(func() error { return writeRelease(r.releaseFile.Load(), r.hold, request) })
	go func() {
		if clock.Wait(ctx, r.clock, storeReleaseAfter) != nil {
			return
		}
		storeErr := store()
		if storeErr != nil || !wasCancelled {
			return
		}
		if clock.Wait(ctx, r.clock, restartTime) == nil && r.isSidecarAway() {
			giveUp()
		}
	}()
	unknown, err := r.sendRelease(ctx, request)
	hasNoResponse := errors.Is(err, client.ErrUnreachable) || ctx.Err() != nil
	if err == nil || !hasNoResponse {
		return unknown, err
	}
	storeErr := store()
	if storeErr == nil && r.isSidecarAway() {
		return 0, errReleaseStored
	}
	return unknown, err
}

func writeRelease(file *os.File, h *client.Hold, request *pb.LocalReleaseRequest) error {
	if file == nil {
		return errNoReleaseFile
	}
	encoded, err := proto.Marshal(request)
	if err != nil {
		return err
	}
	return storedrelease.Write(file, h.Key(), encoded)
}

// isSidecarAway is false for a sidecar that is paused, or that waits for the authority.
func (r *releaser) isSidecarAway() bool {
	conn, err := net.Dial("unix", r.app.Socket)
	if err == nil {
		conn.Close()
	}
	return err != nil
}
