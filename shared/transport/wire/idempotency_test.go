package wire_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

func TestAKeyAnswerTravels(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	full := idempotency.Answer{
		Code:   idempotency.Replayed,
		Reason: lease.InvalidRequest,
		Detail: "words",
		Record: &idempotency.Record{
			Name:       idempotency.Name{Tenant: "acme", Operation: "deploy", Subject: "web", Key: "k"},
			Digest:     idempotency.Request{Method: "POST"}.Digest(),
			State:      idempotency.FailedTerminal,
			Ref:        "r",
			ExitCode:   7,
			Attempt:    "A",
			Node:       "node-a",
			BegunAt:    at,
			EndedAt:    at.Add(time.Second),
			KeepUntil:  at.Add(time.Hour),
			Late:       &idempotency.Late{State: idempotency.Succeeded, Ref: "late", At: at},
			Resolution: &idempotency.Resolution{By: "person:ann", Seen: "nothing", At: at, Rerun: true},
		},
	}
	for _, a := range []idempotency.Answer{full, {Code: idempotency.Conflict, Detail: "another request"}} {
		got, err := wire.FromKeyAnswer(wire.ToKeyAnswer(a))
		require.NoError(t, err)
		require.Equal(t, a, got)
	}
}
