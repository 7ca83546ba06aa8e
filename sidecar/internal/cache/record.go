package cache

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Session is the session that this node last had. Instants are of boot BootID.
type Session struct {
	ID          string           `json:"id"`
	Nonce       string           `json:"nonce"`
	BootID      string           `json:"boot_id"`
	TTL         time.Duration    `json:"ttl"`
	Margin      time.Duration    `json:"margin,omitempty"` // that its lock delay was checked with; 0: of an earlier release
	AuthorityID string           `json:"authority_id"`
	ConfirmedAt boottime.Instant `json:"confirmed_at"` // sending of the last heartbeat that was answered
}

// Binding is what a hold is bound to: a process, a stream or a time. With a stream, the process is
// the caller that does Work.
type Binding struct {
	PID       int           `json:"pid,omitempty"`
	StartTime uint64        `json:"start_time,omitempty"` // of the process, in clock ticks since boot
	Stream    bool          `json:"stream,omitempty"`
	Detach    time.Duration `json:"detach,omitempty"`
	Work      string        `json:"work,omitempty"` // of the caller that no proxy sees; its outcome is unknown if the caller dies
}

// Hold is one hold as it survives a restart of the sidecar.
type Hold struct {
	Key       string        `json:"key"` // secret
	Scope     scope.Scope   `json:"scope"`
	Holder    lease.Holder  `json:"holder"`
	Purpose   lease.Purpose `json:"purpose,omitempty"`
	Lease     string        `json:"lease"`
	Epoch     epoch.Epoch   `json:"epoch"`
	Confirm   bool          `json:"confirm,omitempty"`  // of its lease
	Fence     string        `json:"fence,omitempty"`    // of its lease; empty: a token
	Slots     string        `json:"slots,omitempty"`    // of its lease
	Settling  bool          `json:"settling,omitempty"` // no effect starts any more
	UID       uint32        `json:"uid"`
	Binding   Binding       `json:"binding"`
	CommandID string        `json:"command_id"`
	Asked     string        `json:"asked,omitempty"` // digest of the request; empty: of an earlier release
	End       string        `json:"end,omitempty"`   // why it is over, once it is; its release is still owed
	EndDetail string        `json:"end_detail,omitempty"`
	Succeeded bool          `json:"succeeded,omitempty"`  // what its release has to say
	HandOnTo  string        `json:"hand_on_to,omitempty"` // the same

	Set     string `json:"set,omitempty"`     // what was asked for with it has the same
	Place   int    `json:"place,omitempty"`   // there; the first stands for all
	Shares  bool   `json:"shares,omitempty"`  // its lease was another hold's before
	Lineage string `json:"lineage,omitempty"` // the operation that it belongs to
	Family  string `json:"family,omitempty"`  // the holds that may share a lease
}

// id is the hold's name in the file. Several holds may share a lease.
func (h Hold) id() string {
	if h.Shares {
		return h.Lease + "/" + h.Key
	}
	return h.Lease
}

// Receipt is the authority's word on one epoch.
type Receipt struct {
	Scope string        `json:"scope"`
	Epoch epoch.Epoch   `json:"epoch"`
	Seal  epoch.Receipt `json:"seal"`
}
