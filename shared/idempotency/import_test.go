package idempotency_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

func factsAtWest(owner string) lease.Facts {
	row := domain.Row{Pattern: domain.Rest, Site: owner}
	return lease.Facts{Now: time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC), Domains: domain.State{Site: "west", Rows: []domain.Row{row}}.Index()}
}

// attemptAt returns a record that began some minutes ago. An outcome is kept for an hour.
func attemptAt(attempt string, minutesAgo time.Duration, state idempotency.State) idempotency.Record {
	r := idempotency.Record{Name: idempotency.Name{Tenant: "acme", Operation: "release", Subject: "web", Key: "v1"}, Attempt: attempt, State: state}
	r.BegunAt = factsAtWest("").Now.Add(-minutesAgo * time.Minute)
	if state.Terminal() {
		r.KeepUntil = r.BegunAt.Add(time.Hour)
	}
	return r
}

func TestI7_ImportsInEitherOrderKeepTheRecordThatKnowsMore(t *testing.T) {
	t.Parallel()
	const (
		unknown   = idempotency.Unknown
		failed    = idempotency.FailedTerminal
		succeeded = idempotency.Succeeded
	)
	for name, c := range map[string]struct{ wins, loses idempotency.Record }{
		"an outcome":                       {attemptAt("A", 9, failed), attemptAt("A", 9, unknown)},
		"a success that was resolved":      {attemptAt("A", 9, succeeded), attemptAt("A", 9, failed)},
		"a retry of a failure":             {attemptAt("A", 5, unknown), attemptAt("B", 9, failed)},
		"a success that a site missed":     {attemptAt("A", 9, succeeded), attemptAt("B", 5, failed)},
		"an attempt after the retention":   {attemptAt("B", 5, unknown), attemptAt("A", 90, succeeded)},
		"the outcome of an unseen retry":   {attemptAt("B", 5, failed), attemptAt("A", 9, unknown)},
		"an attempt that is nearly as old": {attemptAt("B", 50, failed), attemptAt("A", 70, succeeded)},
	} {
		for _, order := range [][]idempotency.Record{{c.wins, c.loses, c.wins}, {c.loses, c.wins, c.loses}} {
			var stored idempotency.Case
			for _, r := range order {
				if ch, _ := idempotency.Import(factsAtWest("east"), stored, r); ch.Record != nil {
					stored.Record = *ch.Record
				}
			}
			require.Equal(t, c.wins, stored.Record, name)
		}
	}
}

func TestI7_AnImportedExecutionIsUnknownAndTheOwnerImportsNothing(t *testing.T) {
	t.Parallel()
	running := attemptAt("A", 1, idempotency.InProgress)
	ch, _ := idempotency.Import(factsAtWest("east"), idempotency.Case{}, running)
	require.Equal(t, idempotency.Unknown, ch.Record.State)

	ch, a := idempotency.Import(factsAtWest("west"), idempotency.Case{}, running)
	require.Nil(t, ch.Record)
	require.Equal(t, idempotency.Rejected, a.Code)
}

func TestI7_ARetryBeginsAfterTheAttemptBeforeItWhateverTheClock(t *testing.T) {
	t.Parallel()
	f, failure := factsAtWest("west"), attemptAt("A", -10, idempotency.FailedTerminal)
	f.MaxTTL = time.Minute
	f.Pause = lease.NoPause()
	failure.Digest = idempotency.Digest{1}
	c := idempotency.Case{Record: failure, Sessions: map[string]lease.Session{"S": {ID: "S", Nonce: "N", ExpiresAt: f.Now.Add(time.Second)}}}
	caller := idempotency.Caller{Session: "S", Nonce: "N", Name: failure.Name, Digest: failure.Digest}
	_, a := idempotency.Begin(f, idempotency.DefaultPolicy(), c, idempotency.BeginRequest{Caller: caller, Attempt: "B", RetryFailed: true})
	require.Equal(t, idempotency.Begun, a.Code, a.Detail)
	require.True(t, a.Record.BegunAt.After(failure.BegunAt))
}
