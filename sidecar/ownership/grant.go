package ownership

import (
	"strconv"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Fence says what guards a target that is written to under a hold.
type Fence string

// The fences. A target that several slots share is guarded by none of them
// (DESIGN 3, Epoch 5).
const (
	FenceToken Fence = "token" // one token for the scope
	FenceSlot  Fence = "slot"  // one in each slot
	FenceNone  Fence = "none"  // others hold the scope too, and no token orders them
)

// Grant is what a lease has of its scope.
type Grant struct {
	Fence  Fence
	Slots  Slots
	Labels device.Labels // of a device in the inventory

	Warning    string // for the user: see lease.Lease.Warning
	SkipsReset bool   // no reset hook runs at the release
	IsUntied   bool   // as lease.Lease.IsOfUntiedDevice
	Shared     bool   // as lease.Lease.IsShared: an ordinary lease can follow at once, however this one ends
}

// HasUnit reports whether the lease occupies a part of its scope, and so can keep other requests waiting.
func (g Grant) HasUnit() bool { return g.Fence != FenceNone || g.Shared }

// FormatHeldScope names a lease in a message to its holder. The token of a shared lease is 0, and is left out.
func FormatHeldScope(name string, token epoch.Epoch) string {
	if token == 0 {
		return name
	}
	return name + " with epoch " + token.String()
}

func GrantOf(l lease.Lease) Grant {
	g := Grant{
		Labels:     l.Labels,
		Warning:    l.Warning(),
		SkipsReset: l.SkipsReset(),
		IsUntied:   l.IsOfUntiedDevice(),
		Shared:     l.IsShared(),
	}
	switch {
	case l.Exclusive:
		g.Fence = FenceToken
	case l.Units() == 0, l.IsShared():
		g.Fence = FenceNone
	default:
		g.Fence, g.Slots = FenceSlot, formatSlots(l.Slots)
	}
	return g
}

func formatSlots(slots []int) Slots {
	var all []string
	for _, slot := range slots {
		all = append(all, strconv.Itoa(slot))
	}
	return Slots(strings.Join(all, ","))
}

// Slots are the numbers of the slots that a lease has in a scope with a
// capacity, as text: "0,3".
type Slots string

// List returns the numbers.
func (s Slots) List() []int {
	var out []int
	for text := range strings.SplitSeq(string(s), ",") {
		if n, err := strconv.Atoi(text); err == nil { // fails only for the empty text
			out = append(out, n)
		}
	}
	return out
}

// Place is the queue position of a request at the authority.
type Place struct {
	Request  string  // its name there
	Position int     // of the queue in which it is furthest back; 1 is next, 0 not known
	Ahead    []Ahead // the nearest requests that are served earlier
	Parked   string  // why time and releases alone do not end the wait
	// ParkedFor is the reason in Parked. It is empty when the authority does not send it.
	ParkedFor lease.Reason
	// BlockID is opaque. It names the block that has parked the request, and stays the same when only the
	// text in Parked changes. It is empty if no block has, or the authority does not say.
	BlockID string
	// Usual is how long the holders of the scope that it waits for usually keep it. Zero is not known.
	Usual time.Duration
	// Forecast says for users what is in the way, and what then happens to the job. It is empty if only other jobs
	// are in the way, or the authority does not say.
	Forecast string
}

// Ahead is a request that is served earlier, with the reason.
type Ahead struct {
	Request  string
	Holder   lease.Holder
	Scope    scope.Scope
	Since    time.Time
	Priority int
	Why      string
	Origin   lease.Origin
}
