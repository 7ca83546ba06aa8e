package client

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/wire"
)

// options holds the request to the sidecar, and the callback for events.
type options struct {
	request *pb.HoldRequest
	onEvent func(Event)
}

// Option changes how a scope is acquired.
type Option func(*options)

// Wait makes Acquire wait up to d for a busy scope, in the authority's queue. By
// default Acquire does not wait.
func Wait(d time.Duration) Option {
	return func(o *options) {
		if d > 0 {
			o.request.Wait = durationpb.New(d)
		}
	}
}

// As sets the name of the holder. The default is the name of the process.
func As(kind lease.HolderKind, id string) Option {
	return func(o *options) { o.request.Holder = wire.ToHolder(lease.Holder{Kind: kind, ID: id}) }
}

// Reserved uses the reservation with this id.
func Reserved(id string) Option { return func(o *options) { o.request.Reservation = id } }

// OverrideFreeze ignores a freeze of the scope. The reason is written to the audit
// log.
func OverrideFreeze(reason string) Option {
	return func(o *options) { o.request.OverrideFreeze = reason }
}

// CommandID sets the ULID of the request. A repeated call with the same ULID attaches
// to the same request.
func CommandID(id string) Option { return func(o *options) { o.request.CommandId = id } }

// OnEvent calls f with every change of the hold, from a goroutine of the library. f
// must not block. It may get no event for the start of a Release by the same Client.
func OnEvent(f func(Event)) Option { return func(o *options) { o.onEvent = f } }

// ToReconcile acquires a blocked scope, to resolve the effects of its former holders
// and to reopen it.
func ToReconcile() Option { return func(o *options) { o.request.Purpose = string(lease.Reconcile) } }

// With adds another scope to the request, or units of a scope with a capacity. All
// scopes are granted together or not at all. Hold.Of returns the token and base URLs of
// the scope. its may contain IfUnchanged and Reserved; all other options apply to the
// whole request.
func With(s scope.Scope, units int, its ...Option) Option {
	return func(o *options) {
		own := options{request: &pb.HoldRequest{}}
		for _, opt := range its {
			opt(&own)
		}
		o.request.More = append(o.request.More, &pb.HoldAsk{
			Scope: s.String(), Units: int32(units), ExpectedVersion: own.request.ExpectedVersion, Reservation: own.request.Reservation,
		})
	}
}

// Units sets the number of units, for a scope with a capacity. The default is one.
func Units(n int) Option { return func(o *options) { o.request.Units = int32(n) } }

// IfUnchanged makes the authority refuse the request if the scope was held since the
// caller read this epoch.
func IfUnchanged(seen epoch.Epoch) Option {
	return func(o *options) { o.request.ExpectedVersion = (*uint64)(&seen) }
}

// Mode sets how the request treats other requests for the scope. The default is the
// mode of the policy. With lease.ModeLatest and Wait, the holder finishes and this request
// replaces those that wait. Their Acquire returns a *RefusedError with the reason "superseded".
func Mode(m lease.Mode) Option { return func(o *options) { o.request.Mode = string(m) } }

// Priority sets the priority in the queue. 0 is the lowest and the default.
func Priority(p int) Option { return func(o *options) { o.request.Priority = int32(p) } }

// Ordinal sets the number of the request. The authority refuses it if a request with a
// higher number has Succeeded on the scope, unless its Operation is lease.OpRollback.
func Ordinal(n uint64) Option { return func(o *options) { o.request.Ordinal = n } }

// Operation sets the kind of operation. Some kinds are never superseded.
func Operation(op lease.Operation) Option {
	return func(o *options) { o.request.Operation = string(op) }
}

// Lineage sets the name of the operation that the hold belongs to. An equal name alone shares no
// lease: such requests wait for each other on one machine, and are refused as a self-deadlock on
// another. A request shares the lease of a hold with its lineage if that hold's process has started
// the caller. A part, such as build-7/test of build-7, also shares what its own process holds for
// the whole, and what its Job has detached for the whole. See Parent for the rules of sharing.
func Lineage(name string) Option { return func(o *options) { o.request.Lineage = name } }

// Parent nests the request in another hold of the same user, whose key this is. It shares the leases
// of that hold and of those around it. Requests that are nested side by side have a lease one at a
// time, and wait for it as Wait says. An Ordinal, Operation, reservation or keep that the lease was
// not acquired with is refused. Succeeded counts only with the Ordinal of the lease.
func Parent(key string) Option { return func(o *options) { o.request.Parent = key } }

// Patient makes Acquire also wait while the scope is closed: blocked or quarantined, for example.
func Patient() Option { return func(o *options) { o.request.Patient = true } }

// Heir waits until a holder of the same lineage hands the scope over. Pass the id in
// Event.Place.Request to that holder, for HandOnTo.
func Heir() Option { return func(o *options) { o.request.Heir = true } }

// Ending is an option of Hold.Release.
type Ending func(*pb.LocalReleaseRequest)

// Succeeded records that the work has succeeded. Requests with a lower Ordinal are refused
// from then on. The history of the scope shows the result.
func Succeeded() Ending { return func(r *pb.LocalReleaseRequest) { r.Succeeded = true } }

// Failed records in the history of the scope that the work has failed. exitCode is that of a command, or 0
// if there is none. Without Succeeded or Failed the result is unknown. A sidecar of an earlier release
// ignores it.
func Failed(exitCode int) Ending {
	return func(r *pb.LocalReleaseRequest) {
		r.Result = string(lease.JobFailed)
		r.ExitCode = int32(exitCode)
	}
}

// CancelledAt records when the work was told to end, as by a signal. The raw connections and tunnels that
// were open at one of these times get an unknown outcome, because their remote work may go on. A sidecar of
// an earlier release ignores it.
func CancelledAt(times ...time.Time) Ending {
	return func(r *pb.LocalReleaseRequest) {
		for _, at := range times {
			r.CancelledAt = append(r.CancelledAt, timestamppb.New(at))
		}
	}
}

// NoWait lets Release return when nothing acts under the lease and the sidecar has taken over the
// release, before the authority has answered. A request on another machine may find the scope busy for
// a few milliseconds more. If this machine loses its power meanwhile, the lease expires instead.
// HandOnTo always waits, and so does a sidecar of an earlier release.
func NoWait() Ending { return func(r *pb.LocalReleaseRequest) { r.NoWait = true } }

// HandOnTo grants the scope next to the waiting request with this id. If the request no
// longer waits, the scope is released normally, and Release returns a *RefusedError with
// the reason no-successor.
func HandOnTo(request string) Ending {
	return func(r *pb.LocalReleaseRequest) { r.HandOnTo = request }
}
