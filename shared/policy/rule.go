package policy

import (
	"cmp"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// Rule changes the policy of the scopes that it matches. Empty fields leave
// what was there.
type Rule struct {
	Match        string             `config:"match"` // tenant/kind:name, with * for any run of characters
	Why          string             `config:"why"`   // for people
	Requirement  lease.Requirement  `config:"requirement"`
	Capacity     int                `config:"capacity"`     // makes the requirement capacity
	MaxParallel  int                `config:"max_parallel"` // the same, as workflow groups call it
	MinTTL       time.Duration      `config:"min_ttl"`
	MaxTTL       time.Duration      `config:"max_ttl"`
	LockDelay    time.Duration      `config:"lock_delay"`
	ClaimTimeout time.Duration      `config:"claim_timeout"`
	MaxHold      time.Duration      `config:"max_hold"`
	MaxKeep      time.Duration      `config:"max_keep"`
	OnUncleanEnd lease.OnUncleanEnd `config:"on_unclean_end"`
	Confirm      Confirm            `config:"confirm"`

	Mode             lease.Mode     `config:"mode"`
	Supersedable     *bool          `config:"supersedable"`
	SupersedeTimeout time.Duration  `config:"supersede_timeout"`
	QueueLimit       int            `config:"queue_limit"`
	WaitTimeout      time.Duration  `config:"wait_timeout"`
	MaxPriority      *int           `config:"max_priority"`
	PassFor          *time.Duration `config:"pass_for"` // 0s takes back what an earlier rule has set

	Reservations   Reservations  `config:"reservations"`
	Overbook       *int          `config:"overbook"`
	MaxReservation time.Duration `config:"max_reservation"`

	ForceReleasePeople int           `config:"force_release_people"`
	SecondPersonWithin time.Duration `config:"second_person_within"`
}

// Confirm says what a sidecar asks the authority before it sends an effect.
type Confirm string

// PerEffect: each effect is recorded by the authority, under a live lease,
// before it is sent. It costs a round trip and a commit; it makes a process that
// is paused between its last check and the send harmless, because nobody gets
// the scope before somebody accounts for what was confirmed (DESIGN 2).
const PerEffect Confirm = "per-effect"

// Reservations says what a reservation does to leases.
type Reservations string

// The two kinds of reservations.
const (
	Hard Reservations = "hard" // leases end before it, or wait
	Soft Reservations = "soft" // leases do not mind it
)

// over lays the rule over what was found so far. The source of f is the rule.
func (r Rule) over(f *Found) {
	p := &f.Policy
	lay(f, "min_ttl", &p.MinTTL, r.MinTTL)
	lay(f, "max_ttl", &p.MaxTTL, r.MaxTTL)
	lay(f, "lock_delay", &p.LockDelay, r.LockDelay)
	lay(f, "claim_timeout", &p.ClaimTimeout, r.ClaimTimeout)
	lay(f, "max_hold", &p.MaxHold, r.MaxHold)
	lay(f, "max_keep", &p.MaxKeep, r.MaxKeep)
	lay(f, "on_unclean_end", &p.OnUncleanEnd, r.OnUncleanEnd)
	lay(f, "confirm", &p.ConfirmEach, r.Confirm == PerEffect)
	lay(f, "mode", &p.Mode, r.Mode)
	layAny(f, "supersedable", &p.Supersedable, r.Supersedable)
	lay(f, "supersede_timeout", &p.SupersedeTimeout, r.SupersedeTimeout)
	lay(f, "queue_limit", &p.QueueLimit, r.QueueLimit)
	lay(f, "wait_timeout", &p.WaitTimeout, r.WaitTimeout)
	layAny(f, "max_priority", &p.MaxPriority, r.MaxPriority)
	layAny(f, "pass_for", &p.PassFor, r.PassFor)
	layAny(f, "overbook", &p.Overbook, r.Overbook)
	lay(f, "max_reservation", &p.MaxReservation, r.MaxReservation)
	lay(f, "force_release_people", &p.ForceReleasePeople, r.ForceReleasePeople)
	lay(f, "second_person_within", &p.SecondPersonWithin, r.SecondPersonWithin)
	if r.Reservations != "" {
		hard := r.Reservations == Hard
		layAny(f, "reservations", &p.HardReservations, &hard)
	}
	if need := r.requirement(); need != "" {
		lay(f, "requirement", &p.Requirement, need)
		p.Capacity = r.capacity()
	}
}

// lay sets a value that was given, and notes where it comes from.
func lay[T comparable](f *Found, key string, to *T, v T) {
	var empty T
	if v != empty {
		layAny(f, key, to, &v)
	}
}

// layAny is lay for values whose zero means something.
func layAny[T any](f *Found, key string, to, v *T) {
	if v != nil {
		*to, f.From[key] = *v, f.Source
	}
}

func (r Rule) capacity() int { return cmp.Or(r.Capacity, r.MaxParallel) }

// requirement is what the rule says, or what its capacity implies.
func (r Rule) requirement() lease.Requirement {
	if r.Requirement == "" && r.capacity() != 0 {
		return lease.Capacity
	}
	return r.Requirement
}
