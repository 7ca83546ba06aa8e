package story

import "time"

// Faults of a virtual machine. Only a node with Guest notices them.
type (
	// PauseMachine stops the whole machine and its boottime, as a hypervisor does. The hardware clock runs on.
	PauseMachine struct {
		Node string
		For  time.Duration
	}
	// SetHardwareClock puts the hardware clock ahead, which looks like a pause.
	SetHardwareClock struct {
		Node string
		By   time.Duration
		For  time.Duration // for this long, it keeps jumping, faster than a heartbeat returns
	}
)

// AlarmRaised counts how often a sidecar has found its hardware clock ahead of boottime.
const AlarmRaised = "alarm-raised"

// GuestFaults lists the verbs that disturb a virtual machine.
func GuestFaults() []Verb { return []Verb{PauseMachine{}, SetHardwareClock{}} }
