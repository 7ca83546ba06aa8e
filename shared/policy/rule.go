package policy

import (
	"cmp"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// Rule changes the policy of the scopes that it matches. Empty fields leave
// what was there.
type Rule struct {
	Match        string             `config:"match"`                     // `tenant/kind:name`, with `*` for any characters; required
	Why          string             `config:"why"`                       // reason for the rule, shown to users
	Requirement  lease.Requirement  `config:"requirement"`               // how many jobs may hold the scope. `none`: any number. `optimistic`: any number, each with the current epoch, which it must read while the scope is free. `exclusive`: one. `capacity`: as many as it has units
	Capacity     int                `config:"capacity"`                  // number of units, 1 to 10,000. It implies `requirement: capacity`
	MaxParallel  int                `config:"max_parallel"`              // another name for `capacity`
	MinTTL       time.Duration      `config:"min_ttl"`                   // minimum `session.ttl` of a holder's sidecar
	MaxTTL       time.Duration      `config:"max_ttl"`                   // maximum `session.ttl` of a holder's sidecar, capped by `timing.max_ttl`
	LockDelay    time.Duration      `config:"lock_delay"`                // time from the expiry of a lease to the next grant, at least `timing.lock_delay`
	ClaimTimeout time.Duration      `config:"claim_timeout"`             // time for a job to claim a granted lease, before the next request is served
	MaxHold      time.Duration      `config:"max_hold"`                  // maximum time that a job holds the scope, including the kill grace of its command; default: no limit
	MaxKeep      time.Duration      `config:"max_keep"`                  // maximum time that a pipeline keeps the scope between two jobs; default: `max_hold`, or `24h`
	OnUncleanEnd lease.OnUncleanEnd `config:"on_unclean_end"`            // what follows an unclean end. `reconcile` blocks the scope, `free` grants it again, `clean` runs a reset hook; default: by the kind of the scope. Under a default of `free`, a reset hook still runs after an ordinary job
	Confirm      Confirm            `config:"confirm"`                   // record each request to a provider at the authority before it is sent. It needs `on_unclean_end: reconcile`
	Confine      Confine            `config:"confine" json:",omitempty"` // whether jobs must run under `forgeyard run --confine`; default: `optional`
	Check        Check              `config:"check" json:",omitempty"`   // whether `forgeyard run --check` may reopen the blocked scope; default: `forbidden`
	Reopen       Reopen             `config:"reopen" json:",omitempty"`  // who may reopen the blocked scope. `anyone`: also each user of a node that may acquire it. `operators`: no user, controller or `--check` on a node; default: `anyone`

	Mode             lease.Mode     `config:"mode"`                                // what a request that names no mode does if the scope is busy
	Supersedable     *bool          `config:"supersedable"`                        // whether a newer request can replace an older one; default: `true` for workflow groups only
	SupersedeTimeout time.Duration  `config:"supersede_timeout"`                   // time for a superseded job to stop
	SupersedeCleanup *bool          `config:"supersede_cleanup" json:",omitempty"` // whether a superseded job can still send writes in that time, to clean up; default: `false`
	QueueLimit       int            `config:"queue_limit"`                         // maximum number of waiting requests
	WaitTimeout      time.Duration  `config:"wait_timeout"`                        // maximum wait that a request can ask for
	MaxPriority      *int           `config:"max_priority"`                        // maximum priority that a request can ask for
	PassFor          *time.Duration `config:"pass_for"`                            // how long jobs for this scope alone may pass a waiting request for several scopes. It needs `max_hold`; default: `0s`

	Reservations   Reservations  `config:"reservations"`    // whether new leases must end before a reservation starts (`hard`); default: `soft`
	Overbook       *int          `config:"overbook"`        // units that can be reserved above the capacity; default: `0`
	MaxReservation time.Duration `config:"max_reservation"` // maximum length of a reservation

	ForceReleasePeople int           `config:"force_release_people"` // number of operators that a force release needs, 1 or 2; default: `1`
	SecondPersonWithin time.Duration `config:"second_person_within"` // time for the second operator to approve, 1m to 24h; default: `15m`

	Delegate *time.Duration `config:"delegate" json:",omitempty"` // how long a node keeps a scope that it uses repeatedly, and grants it without the authority, up to 1m. It needs `on_unclean_end: free`; default: `0s`

	ReopenAfter *time.Duration `config:"reopen_after" json:",omitempty"` // how long remote work can outlast its job, up to 24h. A scope that only an interrupted job, raw connections or a killed command have blocked reopens after this time, without a check; default: `0s`, which waits for a check

	ReopenCovers ReopenCovers `config:"reopen_covers" json:",omitempty"` // what blocks the scope and gets the time of `reopen_after`. If it is not set: an interrupted job, a raw connection or a killed command. `interruptions`: also a lost runner, and an interrupted controller. `connections`: only a raw connection or a killed command, so a cancel between two connections frees the scope
}

// Confirm says what a sidecar asks the authority before it sends an effect.
type Confirm string

// PerEffect: each effect is recorded by the authority, under a live lease,
// before it is sent. It costs a round trip and a commit; it makes a process that
// is paused between its last check and the send harmless, because nobody gets
// the scope before somebody accounts for what was confirmed (DESIGN 2).
const PerEffect Confirm = "per-effect"

// Confine says whether jobs must run under `forgeyard run --confine`.
type Confine string

// The two choices.
const (
	ConfineRequired Confine = "required"
	ConfineOptional Confine = "optional" // the default; it unsets what an earlier rule has set
)

// Check says whether `forgeyard run --check` may reopen a blocked scope.
type Check string

// The two choices.
const (
	CheckAllowed   Check = "allowed"
	CheckForbidden Check = "forbidden" // the default; it unsets what an earlier rule has set
)

// Reopen says who may reopen a blocked scope.
type Reopen string

// The two choices.
const (
	ReopenByOperators Reopen = "operators"
	ReopenByAnyone    Reopen = "anyone" // the default; it unsets what an earlier rule has set
)

// ReopenCovers says which endings of a job block a scope, and get the time of reopen_after.
type ReopenCovers string

// The two choices.
const (
	CoversInterruptions ReopenCovers = "interruptions"
	CoversConnections   ReopenCovers = "connections"
)

// Reservations says what a reservation does to leases.
type Reservations string

// The two kinds of reservations.
const (
	Hard Reservations = "hard" // leases end before it, or wait
	Soft Reservations = "soft" // leases may run into it
)

func (r *Rule) effectiveCapacity() int { return cmp.Or(r.Capacity, r.MaxParallel) }

// effectiveRequirement is what the rule says, or what its capacity implies.
func (r *Rule) effectiveRequirement() lease.Requirement {
	if r.Requirement == "" && r.effectiveCapacity() != 0 {
		return lease.Capacity
	}
	return r.Requirement
}
