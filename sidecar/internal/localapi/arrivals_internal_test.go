package localapi

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func TestI9_TheNextProcessRecognisesAnUnchangedRequest(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "arrivals.json")
	stoppedAt := time.Unix(1000, 0)
	curl := Peer{UID: 7, PID: 20}
	otherProcess := Peer{UID: 7, PID: 21}
	plain := &pb.HoldRequest{Scope: "acme/environment:prod"}
	withID := &pb.HoldRequest{Scope: "acme/environment:prod", CommandId: "id"}
	var previous, next arrivals
	previous.addRequest(newArrivalKey(curl, plain), stoppedAt.Add(-5*time.Second))
	previous.addRequest(newArrivalKey(curl, withID), stoppedAt.Add(-3*time.Second))
	require.NoError(t, previous.writeFile(path, stoppedAt))
	require.NoError(t, next.takeFile(path))
	require.NoFileExists(t, path)

	now := stoppedAt.Add(time.Second)
	require.Zero(t, next.takeFormerWait(otherProcess, plain, now))
	require.Zero(t, next.takeFormerWait(Peer{UID: 8}, withID, now), "another user")
	require.Zero(t, next.takeFormerWait(curl, &pb.HoldRequest{Scope: "acme/environment:qa"}, now))
	require.Zero(t, next.takeFormerWait(curl, plain, now.Add(arrivalRetention)))
	require.Zero(t, next.takeFormerWait(curl, plain, now.Add(-time.Hour)), "the clock was set back")
	require.Equal(t, 6*time.Second, next.takeFormerWait(curl, plain, now))
	require.Zero(t, next.takeFormerWait(curl, plain, now), "the next job of that process")
	require.Equal(t, 4*time.Second, next.takeFormerWait(otherProcess, withID, now))
}

func TestTakeFile_ReportsADamagedFileOnce(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "arrivals.json")
	require.NoError(t, os.WriteFile(path, []byte("{"), 0o600))
	var a arrivals
	require.Error(t, a.takeFile(path))
	require.NoError(t, a.takeFile(path))
}
