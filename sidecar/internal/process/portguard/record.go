package portguard

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/process/ports"
)

// hasLease reports whether the process was started under a lease. Only its holder is given the id.
func hasLease(u ports.User, id string) bool {
	return slices.ContainsFunc(u.Environment, func(entry string) bool {
		return strings.HasPrefix(entry, "FORGEYARD_") && strings.Contains(entry, id)
	})
}

// verdict says what a user of a port means for the end of a lease.
type verdict uint8

const (
	ignore verdict = iota // it does not belong to the holder
	await                 // it may belong to the holder, or it outlives the lease by design
	kill                  // it provably belongs to the holder
)

// grantRecord is what was noted about a device when its holder got it.
type grantRecord struct {
	Lease string   `json:"lease"`
	Paths []string `json:"paths"` // that may name its ports
	// IsComplete is false if the paths may be shared with other devices, or Residents is not known.
	IsComplete bool `json:"is_complete"`
	// Residents are the commands that had a port open before, such as a console server. A command names them,
	// because a service can restart during the lease.
	Residents []string          `json:"residents,omitempty"`
	Callers   []observe.Process `json:"callers,omitempty"` // that have asked for the lease, or share it
}

func (r grantRecord) judgeUser(u ports.User) verdict {
	switch {
	case hasLease(u, r.Lease):
		return kill
	case !r.IsComplete:
		return ignore
	case slices.Contains(r.Callers, u.Process):
		return await
	case slices.Contains(r.Residents, u.Command):
		return ignore
	}
	return await
}

// loadRecord returns that of the last lease of a device, or the zero value.
func (g *Guard) loadRecord(device scope.Scope) grantRecord {
	g.mu.Lock()
	defer g.mu.Unlock()
	if record, isKnown := g.records[device]; isKnown {
		return record
	}
	var record grantRecord
	text, err := os.ReadFile(g.recordPath(device))
	if err != nil || json.Unmarshal(text, &record) != nil {
		return grantRecord{}
	}
	g.records[device] = record
	return record
}

// storeRecord adds a caller to the record.
func (g *Guard) storeRecord(device scope.Scope, record grantRecord, caller observe.Process) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if stored := g.records[device]; stored.Lease == record.Lease { // another hold of the lease may have been faster
		record = stored
	}
	isReplaced := func(p observe.Process) bool { return p == caller || p.State() == observe.Gone }
	record.Callers = append(slices.DeleteFunc(slices.Clone(record.Callers), isReplaced), caller)
	g.records[device] = record
	if err := g.storeJSON(g.recordPath(device), record); err != nil {
		g.cfg.Log.Warn("cannot store who has a port open: after a restart, only the processes that were started under the lease delay its release",
			zap.Stringer("scope", device), zap.Error(err))
	}
}

// storeJSON does not sync, because a crash of the machine ends every job, and closes every port.
func (g *Guard) storeJSON(path string, value any) error {
	if err := os.MkdirAll(g.cfg.Dir, 0o700); err != nil {
		return err
	}
	text, _ := json.Marshal(value) // it has only plain values
	return atomicfile.WriteUnsynced(path, text, 0o600)
}

func (g *Guard) recordPath(device scope.Scope) string {
	return filepath.Join(g.cfg.Dir, fmt.Sprintf("%x.json", sha256.Sum256([]byte(device.String()))))
}
