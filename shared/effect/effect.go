package effect

import (
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/scope"
)

type State string

// The states of DESIGN 3.
const (
	Planned    State = "planned"
	Started    State = "started"
	Succeeded  State = "succeeded"
	Failed     State = "failed"
	Unknown    State = "unknown"
	Reconciled State = "reconciled"
)

// States lists every state, in the order in which an effect can have them.
func States() []State { return []State{Planned, Started, Succeeded, Failed, Unknown, Reconciled} }

// Safety is the declared retry safety of an operation. Nothing retries a
// mutation generically.
type Safety string

// The classes of DESIGN 3, from the safest down.
const (
	Idempotent         Safety = "idempotent"           // a retry is safe: twice is the same as once
	ProviderIdempotent Safety = "provider-idempotent"  // a retry is safe: the service recognises it by `token`
	InspectBeforeRetry Safety = "inspect-before-retry" // a retry is safe only after a check
	ManualOnly         Safety = "manual-only"          // an operator decides. This is the default
)

// Declarable are the classes of effects that their callers declare: no provider sees a
// key of theirs.
func Declarable() []Safety { return []Safety{Idempotent, InspectBeforeRetry, ManualOnly} }

// Effect is one outgoing call. ID is a ULID; the provider's token derives from
// it, so that it is stable over retries and restarts (FC-69).
type Effect struct {
	ID        string      `json:"id"`
	Lease     string      `json:"lease"`
	Scope     scope.Scope `json:"scope"`
	Epoch     epoch.Epoch `json:"epoch"`
	Provider  string      `json:"provider"`
	Operation string      `json:"operation"`
	Safety    Safety      `json:"safety"`
	// Key is the caller's Idempotency-Key.
	Key string `json:"key,omitempty"`
	// Digest is the hash of the request.
	Digest [32]byte `json:"digest"`
	State  State    `json:"state"`
	// Reason is the code of a refusal, or says why the outcome is unknown.
	Reason string `json:"reason,omitempty"`
	// Status is the status of the provider's response. It is 0 if no response has begun.
	Status int `json:"status,omitempty"`
	// Refused marks an attempt that never had an intent. It does not count as an execution of its Key.
	Refused bool `json:"refused,omitempty"`
	// Declared marks an effect that its caller executes. The caller also reports how it has ended.
	Declared bool `json:"declared,omitempty"`
	// Stream marks a raw connection or a tunnel, whose end tells little of the work behind it.
	Stream bool `json:"stream,omitempty"`
	// Observed is the outcome that somebody has seen of a Reconciled effect: Succeeded or Failed.
	Observed State `json:"observed,omitempty"`
	// StartedAt and SettledAt are by the wall clock, for users.
	StartedAt time.Time `json:"started_at"`
	SettledAt time.Time `json:"settled_at"`
	// Repeats counts the attempts that followed a first one whose outcome nobody saw.
	Repeats int `json:"repeats,omitempty"`
	// Incomplete marks an open upload of which a part leaves nothing. Its last byte is sent only after the mark
	// was removed on disk, so it has failed if the sidecar ends first.
	Incomplete bool `json:"incomplete,omitempty"`
	// OnlyReads marks a stream on which no write waits for its outcome, as far as the sidecar can read it. It has
	// then succeeded, however it ends. Any other byte is sent only after the mark was removed on disk.
	OnlyReads bool `json:"only_reads,omitempty"`
	// SentNoWrite marks an effect that has sent nothing, or a stream that has carried only reads. Any other byte is
	// sent only after the mark was removed on disk. It never leaves the journal. Data 0.9: it is always false.
	SentNoWrite bool `json:"sent_no_write,omitempty"`
	// JudgedBy stands for the hold of a stream whose unknown outcome a success of its job settles. It is no secret.
	JudgedBy string `json:"judged_by,omitempty"`
	// Steps are the steps of its job that may have caused it. They never leave the journal.
	Steps Steps `json:"steps,omitempty"`
	// WriteLeftAt is when the client of a raw connection has left an HTTP write without a response. The client
	// may have died with its job, and the sidecar can learn that later. It never leaves the journal.
	WriteLeftAt time.Time `json:"write_left_at,omitzero"`
	// IsSharedIntent marks a record that stands for the raw connections to one address whose own intents may not be on
	// disk. It never leaves the journal. Data 0.9: that release takes an open one for an open connection.
	IsSharedIntent bool `json:"shared_intent,omitempty"`
	// CopyOf is the effect of the same call under another lease of the job. What a retry or a probe finds out
	// about that one settles this one too.
	CopyOf string `json:"copy_of,omitempty"`
	// Container is the id of a container that the job runs in the foreground, at the engine behind EngineSocket.
	// The next sidecar kills it if this one ends first.
	Container    string `json:"container,omitempty"`
	EngineSocket string `json:"engine_socket,omitempty"`
	// UnknownCause counts while State is Unknown, and for an open raw connection. It is set from the start of each
	// attempt, because a restart can end the effect at any time. Data 0.4: it is empty.
	UnknownCause UnknownCause `json:"unknown_cause,omitempty"`
	// ProbePlan counts only while State is Unknown. The authority keeps the first one that is reported.
	ProbePlan ProbePlan `json:"probe_plan,omitzero"`
	// SavedProbe is what the next sidecar needs to go on probing, in a form that only the proxy reads. It has no
	// credentials, and never leaves the journal.
	SavedProbe string `json:"saved_probe,omitempty"`
}

// ProbePlan says whether the sidecar probes for the outcome of an effect. It is zero if the route has no probe
// that could settle it.
type ProbePlan struct {
	State ProbeState `json:"state"`
	DueAt time.Time  `json:"due_at,omitzero"` // of a scheduled probe: the end of its window, by the node's wall clock
}

// ProbeState is what the sidecar has decided about the probe of a route. A later release may add states.
type ProbeState string

// The states of a ProbePlan.
const (
	ProbeScheduled ProbeState = "scheduled"
	ProbeSkipped   ProbeState = "skipped" // the request is signed, for example, or too many effects wait for a probe
)

// UnknownCause says for programs why the outcome of an effect is unknown. Effect.Reason says it for users.
type UnknownCause string

// The causes. A later release may add some: treat them as CauseOther.
const (
	CauseNoResponse UnknownCause = "no-response" // the only attempt of a write was sent, and got no response
	CauseConnection UnknownCause = "connection"  // a raw connection did not end cleanly, or a container whose engine is no provider
	CauseContainer  UnknownCause = "container"   // a container or an exec in the foreground was not seen to finish
	CauseOther      UnknownCause = "other"

	CauseConnectionWrite UnknownCause = "connection-write" // the job or the server gave up an HTTP write on a raw connection
	CauseSidecarStop     UnknownCause = "sidecar-stop"     // it was open when its sidecar stopped or died

	// CauseEndNotSeen is for the command of a job whose hold has ended while it may still have run.
	CauseEndNotSeen UnknownCause = "end-not-seen"

	// CauseConnectionCut is for a raw connection that was open when its sidecar stopped or died. It is also for one
	// whose HTTP write had no response when its job was cancelled, was killed or lost its lease.
	CauseConnectionCut UnknownCause = "connection-cut"
)

// ReasonWriteCut is the Reason of an effect with CauseConnectionCut whose write was cut with its job. It is a code,
// as that of a refusal is. It only chooses the words of a message.
const ReasonWriteCut = "http-write-cut"

// ReasonRecordsLost is the Reason of an effect with CauseConnectionCut that stands for the last connections to its
// address. It is a code, like ReasonWriteCut.
const ReasonRecordsLost = "last-connections-may-be-unrecorded"

// ReasonLinkDown is the Reason of the command of a job with --via that has not reported its end. It is a code, like
// ReasonWriteCut, and only chooses the words of a message.
const ReasonLinkDown = "ssh-link-down"

// CommandProvider is the provider of the effect that stands for the killed command of a job.
const CommandProvider = "command"

// IsCommand reports whether e is no call, but stands for the command of a job that has not ended by itself. A
// user's provider can have the same name, and its calls can have a key.
func (e Effect) IsCommand() bool { return e.Provider == CommandProvider && e.Key == "" }

// IsKilledCommand is IsCommand for a command that is known to have ended. Its StartedAt is the time of the kill.
func (e Effect) IsKilledCommand() bool { return e.IsCommand() && e.UnknownCause != CauseEndNotSeen }

// Open reports whether the effect may still be running or was never settled.
func (e Effect) Open() bool { return e.State == Planned || e.State == Started }

// IsOpenConnection reports whether e is a raw connection that has not ended.
func (e Effect) IsOpenConnection() bool {
	switch e.UnknownCause {
	case CauseConnection, CauseConnectionWrite, CauseConnectionCut:
		return e.Open()
	default:
		return false
	}
}
