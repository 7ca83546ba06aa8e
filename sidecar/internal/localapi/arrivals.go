package localapi

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/host/atomicfile"
)

// arrivalRetention is how long after a stop the next process recognises a request that was held back. A later
// one may be another job.
const arrivalRetention = time.Minute

// arrivals tells the next process when the requests arrived that a stop has held back. It is for callers that
// repeat their request unchanged, as `curl --retry` does. The clients send `waited` instead.
type arrivals struct {
	mu       sync.Mutex
	heldBack map[arrivalKey]time.Time
	former   storedArrivals
}

// storedArrivals is the content of the file.
type storedArrivals struct {
	StoppedAt time.Time                    `json:"stopped_at"`
	Waited    map[arrivalKey]time.Duration `json:"waited"`
}

// arrivalKey is the same for a request and its unchanged repeat.
type arrivalKey string

func newArrivalKey(peer Peer, r *pb.HoldRequest) arrivalKey {
	pid := peer.PID
	if r.GetCommandId() != "" { // any process of the user may repeat it
		pid = 0
	}
	encoded, _ := proto.MarshalOptions{Deterministic: true}.Marshal(r) // it has just been decoded
	return arrivalKey(fmt.Sprintf("%d %d %x", peer.UID, pid, sha256.Sum256(encoded)))
}

func (a *arrivals) addRequest(key arrivalKey, arrivedAt time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.heldBack == nil {
		a.heldBack = map[arrivalKey]time.Time{}
	}
	a.heldBack[key] = arrivedAt
}

func (a *arrivals) removeRequest(key arrivalKey) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.heldBack, key)
}

// takeFormerWait returns the time since r arrived at the previous process, or 0. Only its first repeat gets that.
func (a *arrivals) takeFormerWait(peer Peer, r *pb.HoldRequest, now time.Time) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	sinceStop := now.Sub(a.former.StoppedAt)
	if sinceStop < 0 || sinceStop > arrivalRetention {
		return 0
	}
	key := newArrivalKey(peer, r)
	waited, isKnown := a.former.Waited[key]
	if !isKnown {
		return 0
	}
	delete(a.former.Waited, key)
	return waited + sinceStop
}

// writeFile does not sync, because no caller survives a power loss.
func (a *arrivals) writeFile(path string, now time.Time) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.heldBack) == 0 {
		return nil
	}
	stored := storedArrivals{StoppedAt: now, Waited: map[arrivalKey]time.Duration{}}
	for key, arrivedAt := range a.heldBack {
		stored.Waited[key] = now.Sub(arrivedAt)
	}
	text, err := json.Marshal(stored)
	if err != nil {
		return err
	}
	return atomicfile.WriteUnsynced(path, text, 0o600)
}

// takeFile reads and removes the file of the previous process, if there is one.
func (a *arrivals) takeFile(path string) error {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return errors.Join(json.Unmarshal(text, &a.former), os.Remove(path))
}
