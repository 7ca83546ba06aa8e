package nodehealth

import (
	"errors"
	"regexp"
	"time"
)

// Cause says why a node was uncertain.
type Cause string

const (
	StoodStill  Cause = "stood-still"           // the sidecar was paused: it was stopped, or its machine was overloaded
	Unreachable Cause = "authority-unreachable" // the authority did not confirm the session in time
	SlowDisk    Cause = "slow-disk"             // the write before the heartbeat was slow or failed
	ClockEvent  Cause = "clock-event"           // the machine slept, or its wall clock was set
	Failover    Cause = "failover"              // the authority was unreachable, and came back with a higher generation
	OtherCause  Cause = "other"                 // a newer sidecar has named a cause that this version does not know
)

// StoreFailure replaces Unreachable if the authority knows that its store has failed at that time.
const StoreFailure Cause = "store-fails"

// SharedOutage replaces Unreachable if most nodes were cut off at that time.
const SharedOutage Cause = "shared-outage"

// IsOfAuthority reports whether a period with this cause says nothing about the node.
func (c Cause) IsOfAuthority() bool { return c == Failover || c == StoreFailure || c == SharedOutage }

// Bounds of what is kept of a node.
const (
	Window     = time.Hour // a period is kept for so long after its end
	MaxPeriods = 20        // the latest ones are kept

	MaxMissingPorts = 256 // the first ones are kept
	maxPortLength   = 512
)

// Report is what a sidecar says about itself. It replaces the former report of the same process.
type Report struct {
	Place          string
	Host           string        // the name of its machine
	Address        string        // that it connects from; the authority adds it
	Observed       time.Duration // for how long the process has been running
	UncertainAfter time.Duration // of its configuration
	Renewal        Renewal
	ClockAhead     *time.Duration // of the store's clock; negative: behind; nil: not measured
	Uncertain      []Past         // oldest first
	DiskFull       bool           // the disk of its data directory has no space left
	MissingPorts   []string       // the paths in the labels of its devices that it does not see
	DiskFailing    bool           // writes to its data directory fail for another reason than space, or hang
	RestartCause   RestartCause   // empty: the previous process has stopped cleanly
	Process        int64          // with a RestartCause: the same in all reports of one process
	JobError       string         // why its last confined job could not start; empty: it has started
	JobErrorAgo    time.Duration  // from that failure to the report
	MaxClockBehind time.Duration  // beyond which the commands of the node are rejected; the authority adds it
	// Conflict is set by the authority, in a report that has nothing else. That one replaces no other.
	Conflict Conflict
}

// IsConflict reports whether r is about a refused process, and not from the node.
func (r Report) IsConflict() bool { return r.Conflict.Session != "" }

// Renewal is how long the recent renewals took, from when a heartbeat was due to its
// confirmation.
type Renewal struct {
	Usual   time.Duration `json:"usual"` // the median
	Slowest time.Duration `json:"slowest"`
}

// Past is a Period as a sidecar reports it.
type Past struct {
	Ago    time.Duration // from its start to the report
	Lasted time.Duration
	Cause  Cause
	Lost   bool
}

// The patterns do not count characters: compiling such a pattern would slow the start of every command.
var (
	placePattern = regexp.MustCompile(`^([A-Za-z0-9][A-Za-z0-9._/-]*)?$`)
	hostPattern  = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)
)

// CheckPlace refuses what cannot be the place of a node. The empty place is none.
func CheckPlace(place string) error {
	if len(place) > 63 || !placePattern.MatchString(place) {
		return errors.New("must have at most 63 letters, digits and ._/-, and begin with a letter or digit, for example eu-west-2c")
	}
	return nil
}
