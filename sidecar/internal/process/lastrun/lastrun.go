package lastrun

import (
	"os"
	"path/filepath"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// maxRestartDelay is how long a service manager may take to start the next process on a busy machine.
const maxRestartDelay = 10 * time.Second

func markerPath(dataDir string) string { return filepath.Join(dataDir, "running") }

// MarkRunning records that a process serves. The file is empty, so that it fits on a full disk.
func MarkRunning(dataDir string) error { return os.WriteFile(markerPath(dataDir), nil, 0o600) }

// MarkStopped records a clean stop.
func MarkStopped(dataDir string) error { return os.RemoveAll(markerPath(dataDir)) }

// IsMarkedRunning reports whether no MarkStopped has followed the last MarkRunning.
func IsMarkedRunning(dataDir string) bool {
	_, err := os.Stat(markerPath(dataDir))
	return err == nil
}

// Facts are what a process knows at its start.
type Facts struct {
	WasRunning bool               // the result of IsMarkedRunning
	Session    node.SessionRecord // of the previous process
	BootID     string
	Now        boottime.Instant
	Interval   time.Duration // between two heartbeats
	KillGrace  time.Duration // from the hard deadline to the kill timer
}

// FindCause returns "" after a clean stop. hadOpenWork says that a write or a connection was open. The kill
// timer is armed only for such work.
func (f Facts) FindCause(hadOpenWork bool) nodehealth.RestartCause {
	earliestKill := f.Session.ConfirmedAt.Add(f.Session.TTL - f.Session.Margin + f.KillGrace)
	latestKill := earliestKill.Add(f.Interval) // a confirmation is stored only with the next heartbeat
	switch {
	case !f.WasRunning:
		return ""
	case f.Session.BootID == "":
		return nodehealth.AfterUnknown
	case f.Session.BootID != f.BootID:
		return nodehealth.AfterReboot
	case !hadOpenWork || f.Now.Before(earliestKill):
		return nodehealth.AfterCrash
	case f.Now.Before(latestKill.Add(maxRestartDelay)):
		return nodehealth.AfterStall
	}
	return nodehealth.AfterUnknown
}
