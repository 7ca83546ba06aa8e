package nodehealth

import (
	"slices"
	"time"
)

// RestartCause says how a sidecar has ended that did not stop cleanly.
type RestartCause string

// The causes of a Restart.
const (
	AfterCrash   RestartCause = "crash"   // it was killed, or has failed
	AfterStall   RestartCause = "stall"   // it was paused until its kill timer ended it
	AfterReboot  RestartCause = "reboot"  // its machine lost power, or was reset
	AfterUnknown RestartCause = "unknown" // the next process could not tell
)

// restartRetention is long enough to explain the failed jobs of the last night.
const restartRetention = 24 * time.Hour

// Restart is a start of a sidecar whose previous process has not stopped cleanly.
type Restart struct {
	At      time.Time    `json:"at"` // by the store's clock
	Cause   RestartCause `json:"cause"`
	Process int64        `json:"process"` // as in Report
}

// mergeRestart adds the restart in r, unless its process has reported it before.
func mergeRestart(known []Restart, r Report, started time.Time) []Restart {
	isKnown := slices.ContainsFunc(known, func(k Restart) bool { return k.Process == r.Process })
	if r.RestartCause == "" || isKnown {
		return known
	}
	added := Restart{At: started, Cause: AfterUnknown, Process: r.Process}
	if slices.Contains([]RestartCause{AfterCrash, AfterStall, AfterReboot}, r.RestartCause) {
		added.Cause = r.RestartCause
	}
	return append(slices.Clone(known), added)
}

// listRestartsWithin returns the latest restarts that are at most maxAge old, in a new slice.
func listRestartsWithin(restarts []Restart, maxAge time.Duration, now time.Time) []Restart {
	var out []Restart
	for _, r := range restarts {
		if now.Sub(r.At) <= maxAge {
			out = append(out, r)
		}
	}
	return out[max(len(out)-MaxPeriods, 0):]
}
