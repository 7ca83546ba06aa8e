package store_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/forgeyard/concurrency/authority/store/internal/fieldtest"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// wireRecord describes how package wire converts one kind of record to the message M and back.
type wireRecord[T any, M proto.Message] struct {
	prepare func(*T) // makes a filled record valid; nil: it is
	to      func(T) M
	from    func(M) (T, error)
	notSent fieldtest.Reasons
}

func (r wireRecord[T, M]) run(t *testing.T) {
	dropped := fieldtest.DroppedFields{}
	for variant := range fieldtest.Variants {
		first, second := fieldtest.FillPair[T](variant)
		for _, sent := range []T{first, second} {
			if r.prepare != nil {
				r.prepare(&sent)
			}
			message := r.to(sent)
			received := message.ProtoReflect().New().Interface().(M)
			require.NoError(t, proto.Unmarshal(fieldtest.Must(proto.Marshal(message)), received))
			got, err := r.from(received)
			require.NoError(t, err)
			fieldtest.AddDropped(dropped, sent, got)
		}
	}
	dropped.RequireOnly(t, r.notSent, "wire")
}

func checkWire[T any, M proto.Message](t *testing.T, name string, to func(T) M, from func(M) (T, error), prepare func(*T), notSent fieldtest.Reasons) {
	t.Run(name, wireRecord[T, M]{prepare: prepare, to: to, from: from, notSent: notSent}.run)
}

var leaseNotSent = fieldtest.Reasons{
	"DrainUntil":     "only the authority waits for a drain",
	"DrainVersion":   "only the authority waits for a drain",
	"SupersedeUntil": "it travels as a duration, which counts from the node's request",
}

func prepareLeaseForWire(l *lease.Lease) { l.SupersededBy = "run " + l.SupersededBy }

func TestWire_CarriesEveryField(t *testing.T) {
	t.Parallel()
	now := time.Unix(1, 0)
	checkWire(t, "lease", func(l lease.Lease) *pb.Lease { return wire.ToLease(l, now) }, wire.FromLease, prepareLeaseForWire, leaseNotSent)
	checkWire(t, "scope", wire.ToClosed, wire.FromClosed, nil,
		fieldtest.WithReason("the message only says why a scope is closed", "ForgottenAt", "Ordinal", "OrdinalEpoch", "Lowering", "Started", "Listing", "Queued", "DueAt", "UncheckedEnd"))
	prepareEffect := func(e *lease.Evidence) { e.Effect.State = effect.Unknown } // no other one has a cause
	checkWire(t, "effect", wire.ToReported, wire.FromReported, prepareEffect, fieldtest.JournalOnly())
	checkWire(t, "use", wire.ToUse, wire.FromUse, nil, nil)
	checkWire(t, "idempotency key", wire.ToKeyAnswer, wire.FromKeyAnswer, nil,
		fieldtest.Reasons{"Record.Session": "only the authority checks who owns an attempt"})
	checkWire(t, "health report",
		func(r nodehealth.Report) *pb.HealthReport { return wire.ToHealthReport(&r) },
		func(m *pb.HealthReport) (nodehealth.Report, error) { return wire.FromHealthReport(m), nil },
		nil, fieldtest.WithReason("the authority adds it", "Address", "MaxClockBehind", "Conflict"))

	answerNotSent := fieldtest.WithReason("only clients of the operator API read it, from the message", "Reservation", "Taken")
	answerNotSent["Session"] = "the response to a registration is a message of its own"
	for path, why := range leaseNotSent {
		answerNotSent["Lease."+path], answerNotSent["More."+path] = why, why
	}
	prepareAnswer := func(a *lease.Answer) {
		prepareLeaseForWire(a.Lease)
		prepareLeaseForWire(&a.More[0])
	}
	checkWire(t, "answer", func(a lease.Answer) *pb.Answer { return wire.ToAnswer(a, false, now) }, wire.FromAnswer, prepareAnswer, answerNotSent)
}

// Nothing converts these messages back, so each field must at least change its message.
func TestWire_ShowsEveryFieldOfAReservation(t *testing.T) {
	t.Parallel()
	requireEachFieldShows(t, func(r reservation.Reservation) proto.Message { return wire.ToReservation(&r) })
	requireEachFieldShows(t, func(taker reservation.Taker) proto.Message { return wire.ToTakers([]reservation.Taker{taker})[0] })
}

func requireEachFieldShows[T any](t *testing.T, to func(T) proto.Message) {
	first, second := fieldtest.FillPair[T](0)
	for path, value := range fieldtest.ListFields(&second) {
		changed := first
		fieldtest.ListFields(&changed)[path].Set(value)
		require.False(t, proto.Equal(to(first), to(changed)), "the message lacks %s", path)
	}
}
