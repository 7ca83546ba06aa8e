package idempotency_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestI7_OneCallerExecutesAndTheOthersAreTold(t *testing.T) {
	t.Parallel()
	b := setup()
	requireCode(t, idempotency.NotFound, b.inspect("a"))
	requireCode(t, idempotency.Begun, b.begin("a", "A1"))
	requireCode(t, idempotency.Begun, b.begin("a", "A1")) // it missed the answer
	for _, a := range []idempotency.Answer{b.begin("b", "A2"), b.begin("a", "A3"), b.begin("b", "A1"), b.inspect("b")} {
		requireCode(t, idempotency.Running, a)
		require.Equal(t, "a", a.Record.Node)
		require.Contains(t, a.Detail, "node a has been executing it since 2026-06-01 12:00:00 UTC")
	}
	requireCode(t, idempotency.NotOwner, b.complete("b", "A2", succeeded("r-2")))
	requireCode(t, idempotency.NotOwner, b.complete("b", "A1", succeeded("r-2")))
	requireCode(t, idempotency.Completed, b.complete("a", "A1", succeeded("r-1")))
	requireCode(t, idempotency.Completed, b.complete("a", "A1", succeeded("r-1")))
	requireCode(t, idempotency.Rejected, b.complete("a", "A1", failed("no")))
	for _, a := range []idempotency.Answer{b.begin("b", "A2"), b.begin("a", "A1"), b.inspect("b")} {
		requireCode(t, idempotency.Replayed, a)
		require.Equal(t, "r-1", a.Record.Ref)
		require.Equal(t, idempotency.Succeeded, a.Record.State)
	}
	require.Equal(t, start.Add(idempotency.DefaultRetention), b.c.Record.KeepUntil)
}

func TestAFailureIsReplayedOrRetriedByPolicy(t *testing.T) {
	t.Parallel()
	for _, retry := range []bool{false, true} {
		b := setup()
		b.policy.RetryFailed = retry
		b.begin("a", "A1")
		requireCode(t, idempotency.Completed, b.complete("a", "A1", failed("quota")))
		requireCode(t, idempotency.Replayed, b.begin("a", "A1"))
		want := map[bool]idempotency.Code{false: idempotency.Replayed, true: idempotency.Begun}[retry]
		requireCode(t, want, b.begin("b", "A2"))
		require.Equal(t, retry, b.c.Record.KeepUntil.IsZero(), "what runs is not forgotten")
	}
}

func TestAnOperationMayRefuseRepeats(t *testing.T) {
	t.Parallel()
	b := setup()
	b.policy.OnDuplicate = idempotency.Reject
	b.begin("a", "A1")
	requireCode(t, idempotency.IsDuplicate, b.begin("b", "A2"))
	requireCode(t, idempotency.Running, b.inspect("b"))
	b.complete("a", "A1", succeeded("r-1"))
	requireCode(t, idempotency.IsDuplicate, b.begin("b", "A2"))
	requireCode(t, idempotency.Replayed, b.inspect("a"))
}

// TestFC66_AnOwnerThatIsLostLeavesAnUnknownOutcome: the session is over when leases
// count it as over, and the transaction that notices writes it down.
//
// Field case FC-66: An idempotency record stayed "in progress" until it expired, and the request was then executed
// again (https://github.com/aws-powertools/powertools-lambda-python/issues/1038,
// https://github.com/aws-powertools/powertools-lambda-python/issues/8049).
// Here: When the owner is lost the outcome is unknown, and nothing executes again by itself.
func TestFC66_AnOwnerThatIsLostLeavesAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	b := setup()
	b.begin("a", "A1")
	b.passes(ttl + lockDelay - time.Millisecond)
	b.beat("S-b")
	requireCode(t, idempotency.Running, b.begin("b", "A2"))
	b.facts.Pause.Elapsed = time.Second // a clock was stepped: time decides nothing
	b.passes(time.Millisecond)
	requireCode(t, idempotency.Running, b.begin("b", "A2"))
	b.facts.Pause = lease.NoPause()
	requireCode(t, idempotency.IsUnknown, b.begin("b", "A2"))
	require.Equal(t, idempotency.Unknown, b.c.Record.State)
	require.Equal(t, "idempotency-unknown", b.audit[0].Action)
	b.beat("S-a") // its process lives after all: what others were told stands
	b.passes(time.Second)
	b.policy.RetryFailed = true
	for range 3 {
		for _, policy := range []idempotency.Duplicate{idempotency.Attach, idempotency.Reject} {
			b.policy.OnDuplicate = policy
			requireCode(t, idempotency.IsUnknown, b.begin("b", "A2"))
			requireCode(t, idempotency.IsUnknown, b.begin("a", "A1"))
		}
		b.passes(1000 * time.Hour)
		b.beat("S-a")
		b.beat("S-b")
	}
	require.True(t, b.c.Record.KeepUntil.IsZero(), "what is unknown is not forgotten")
	require.Len(t, b.audit, 1)
}

func TestFC66_HowASessionEndsSaysWhenItsWorkIsUnknown(t *testing.T) {
	t.Parallel()
	for end, want := range map[lease.SessionEnd]idempotency.Code{
		lease.SessionClosed:  idempotency.IsUnknown,
		lease.SessionRevoked: idempotency.Running, // its process may not have heard of it
	} {
		b := setup()
		b.begin("a", "A1")
		s := b.c.Sessions["S-a"]
		s.End, s.EndedAt = end, b.facts.Now
		b.c.Sessions["S-a"] = s
		requireCode(t, want, b.inspect("b"))
		requireCode(t, idempotency.Rejected, b.begin("a", "A1"))
		b.lose()
		requireCode(t, idempotency.IsUnknown, b.inspect("b"))
	}
	b := setup()
	b.begin("a", "A1")
	delete(b.c.Sessions, "S-a") // pruned
	requireCode(t, idempotency.IsUnknown, b.inspect("b"))
}

func TestFC66_ANodeThatLostTheCallerSaysSo(t *testing.T) {
	t.Parallel()
	b := setup()
	b.begin("a", "A1")
	lost := idempotency.Outcome{State: idempotency.Unknown, Ref: "the job was killed"}
	requireCode(t, idempotency.NotOwner, b.complete("b", "A1", lost))
	requireCode(t, idempotency.Completed, b.complete("a", "A1", lost))
	requireCode(t, idempotency.Completed, b.complete("a", "A1", lost))
	requireCode(t, idempotency.IsUnknown, b.begin("b", "A2"))
	require.True(t, b.c.Record.KeepUntil.IsZero())
	requireCode(t, idempotency.Observed, b.complete("a", "A1", succeeded("r-1")))
	require.Len(t, b.audit, 3)
}

// TestI7_ANodeThatNeverExecutedLeavesTheKeyFree, unless others were told before that
// nobody knows.
func TestI7_ANodeThatNeverExecutedLeavesTheKeyFree(t *testing.T) {
	t.Parallel()
	b := setup()
	b.begin("a", "A1")
	requireCode(t, idempotency.NotOwner, b.withdraw("b", "A1"))
	requireCode(t, idempotency.Completed, b.withdraw("a", "A1"))
	requireCode(t, idempotency.Completed, b.withdraw("a", "A1"))
	require.Equal(t, "node:a", b.c.Record.Resolution.By)
	requireCode(t, idempotency.Replayed, b.begin("a", "A1")) // that attempt is over
	requireCode(t, idempotency.Begun, b.begin("b", "A2"))
	requireCode(t, idempotency.NotOwner, b.withdraw("a", "A1"))
	requireCode(t, idempotency.Running, b.inspect("a"))

	corrected := idempotency.BeginRequest{Caller: caller("b"), Attempt: "A2"}
	corrected.Digest = other
	b = setup()
	b.begin("a", "A1")
	b.withdraw("a", "A1")
	ch, a := idempotency.Begin(b.facts, b.policy, b.c, corrected)
	requireCode(t, idempotency.Begun, a)
	require.Equal(t, other, ch.Record.Digest)
	requireCode(t, idempotency.Observed, b.complete("a", "A1", succeeded("r-1")))
	requireCode(t, idempotency.Replayed, b.begin("b", "A2"))
	_, a = idempotency.Begin(b.facts, b.policy, b.c, corrected)
	requireCode(t, idempotency.Conflict, a)

	b = setup()
	b.begin("a", "A1")
	b.lose()
	requireCode(t, idempotency.IsUnknown, b.begin("b", "A2"))
	b.beat("S-a")
	requireCode(t, idempotency.Observed, b.withdraw("a", "A1"))
	requireCode(t, idempotency.IsUnknown, b.begin("b", "A2"))
	_, a = idempotency.Complete(b.facts, b.policy, b.c, idempotency.CompleteRequest{Caller: caller("a"), Attempt: "A1", Outcome: succeeded("r"), Rerun: true})
	requireCode(t, idempotency.Rejected, a)
	require.Contains(t, a.Detail, `outcome "succeeded": must be failed-terminal with rerun`)
}

// TestFC66_ANodeThatNeverExecutedFreesTheKeyAfterItsSessionEnded, as long as nobody was told
// that the outcome is unknown. The next process of the node has another session.
func TestFC66_ANodeThatNeverExecutedFreesTheKeyAfterItsSessionEnded(t *testing.T) {
	t.Parallel()
	for _, silent := range []bool{false, true} {
		b := setup()
		b.begin("a", "A1")
		s := b.c.Sessions["S-a"]
		delete(b.c.Sessions, "S-a")
		s.ID = "S-former"
		b.c.Sessions[s.ID], b.c.Record.Session = s, s.ID
		if silent {
			b.lose()
		}
		b.open("S-a", "a")
		requireCode(t, idempotency.Completed, b.withdraw("a", "A1"))
		requireCode(t, idempotency.Completed, b.withdraw("a", "A1"))
		require.Empty(t, b.audit)
		requireCode(t, idempotency.Begun, b.begin("b", "A2"))
	}
}

func TestEveryTextCanBeMadeAReference(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		" exit status 1:\n\x1b[31mno\xff\t": "exit status 1:  [31mno\uFFFD",
		strings.Repeat("ü", 2000):           strings.Repeat("ü", idempotency.MaxRef),
		"\n":                                "",
	} {
		require.Equal(t, want, idempotency.RefOf(text))
		require.NoError(t, idempotency.CompleteRequest{Outcome: succeeded(idempotency.RefOf(text))}.Check())
	}
}

func TestFC66_WhatIsSaidTooLateDecidesNothing(t *testing.T) {
	t.Parallel()
	b := setup()
	b.begin("a", "A1")
	b.lose()
	b.open("S-a", "a") // the node is back
	s := b.c.Record
	s.Session = "S-former"
	b.c.Record = s
	requireCode(t, idempotency.Observed, b.complete("a", "A1", succeeded("r-1")))
	requireCode(t, idempotency.Observed, b.complete("a", "A1", failed("no")))
	require.Equal(t, idempotency.Unknown, b.c.Record.State)
	require.Equal(t, succeeded("r-1"), b.c.Record.Late.Outcome, "the first word is kept")
	require.Len(t, b.audit, 2, "that it was lost, and what was said then")
	requireCode(t, idempotency.IsUnknown, b.begin("b", "A2"))

	requireCode(t, idempotency.NotOwner, b.resolve("A9", succeeded("r-1"), false))
	requireCode(t, idempotency.Resolved, b.resolve("A1", succeeded("r-1"), false))
	requireCode(t, idempotency.Resolved, b.resolve("A1", succeeded("r-1"), false))
	requireCode(t, idempotency.NotUnknown, b.resolve("A1", failed("no"), false))
	requireCode(t, idempotency.Replayed, b.begin("b", "A2"))
	require.Equal(t, "person:ann", b.c.Record.Resolution.By)
	require.Len(t, b.audit, 3)
}

func TestAPersonWhoSawThatNothingHappenedFreesTheKey(t *testing.T) {
	t.Parallel()
	b := setup()
	b.begin("a", "A1")
	requireCode(t, idempotency.NotUnknown, b.resolve("A1", failed("never sent"), true))
	b.lose()
	requireCode(t, idempotency.Resolved, b.resolve("A1", failed("never sent"), true))
	before := *b
	requireCode(t, idempotency.Begun, b.begin("b", "A2"))
	b.open("S-a", "a")
	requireCode(t, idempotency.NotOwner, b.complete("a", "A1", succeeded("r-1")))
	require.Equal(t, "idempotency-foreign", b.audit[len(b.audit)-1].Action, "people must hear that it ran twice")

	b = &before // nobody came before the node did
	b.open("S-a", "a")
	b.passes(time.Second)
	requireCode(t, idempotency.Observed, b.complete("a", "A1", succeeded("r-1")))
	requireCode(t, idempotency.Replayed, b.begin("b", "A2"))
}

// TestFC67_EveryPathComparesTheDigest is the matrix of what a caller can ask and
// what can be stored.
//
// Field case FC-67: One code path did not compare the payload
// (https://github.com/aws-powertools/powertools-lambda-typescript/issues/2058).
// Here: Every path uses one comparison. The digests have test vectors.
func TestFC67_EveryPathComparesTheDigest(t *testing.T) {
	t.Parallel()
	wrong := caller("b")
	wrong.Digest = other
	paths := map[string]func(b *bench, r idempotency.Caller) (idempotency.Change, idempotency.Answer){
		"begin": func(b *bench, r idempotency.Caller) (idempotency.Change, idempotency.Answer) {
			return idempotency.Begin(b.facts, b.policy, b.c, idempotency.BeginRequest{Caller: r, Attempt: "A2"})
		},
		"begin by the same attempt": func(b *bench, r idempotency.Caller) (idempotency.Change, idempotency.Answer) {
			return idempotency.Begin(b.facts, b.policy, b.c, idempotency.BeginRequest{Caller: r, Attempt: "A1"})
		},
		"complete": func(b *bench, r idempotency.Caller) (idempotency.Change, idempotency.Answer) {
			return idempotency.Complete(b.facts, b.policy, b.c, idempotency.CompleteRequest{Caller: r, Attempt: "A1", Outcome: succeeded("r")})
		},
		"inspect": func(b *bench, r idempotency.Caller) (idempotency.Change, idempotency.Answer) {
			return idempotency.Inspect(b.facts, b.c, r)
		},
	}
	stored := map[string]func(b *bench){
		"running":         func(*bench) {},
		"succeeded":       func(b *bench) { b.complete("b", "A1", succeeded("r")) },
		"failed":          func(b *bench) { b.complete("b", "A1", failed("r")) },
		"failed, retried": func(b *bench) { b.complete("b", "A1", failed("r")); b.policy.RetryFailed = true },
		"no repeats":      func(b *bench) { b.policy.OnDuplicate = idempotency.Reject },
		"owner lost":      func(b *bench) { b.passes(time.Hour); b.beat("S-b"); b.c.Record.Session = "S-a" },
		"unknown":         func(b *bench) { b.c.Record.State = idempotency.Unknown },
		"resolved": func(b *bench) {
			b.c.Record.State = idempotency.Unknown
			b.resolve("A1", failed("never sent"), true)
		},
	}
	for state, make := range stored {
		for path, request := range paths {
			b := setup()
			b.begin("b", "A1")
			make(b)
			before := b.c.Record
			ch, a := request(b, wrong)
			require.Equal(t, idempotency.Conflict, a.Code, "%s while %s", path, state)
			require.Nil(t, a.Record, "the other request is nobody's business")
			if ch.Record != nil { // that the owner is lost is noted all the same
				require.Equal(t, "owner lost", state)
				require.Equal(t, idempotency.Unknown, ch.Record.State)
				require.Equal(t, before.Digest, ch.Record.Digest)
			}
			wrong := wrong
			wrong.Digest = idempotency.Digest{}
			_, a = request(b, wrong)
			require.Equal(t, lease.InvalidRequest, a.Reason, "without a digest nothing can be compared")
		}
	}
}

func TestWhoMayAsk(t *testing.T) {
	t.Parallel()
	b := setup()
	r := caller("a")
	r.Nonce = "of a former process"
	_, a := idempotency.Inspect(b.facts, b.c, r)
	require.Equal(t, lease.WrongNonce, a.Reason)
	r = caller("a")
	r.Name.Key = ""
	_, a = idempotency.Inspect(b.facts, b.c, r)
	require.Contains(t, a.Detail, "idempotency key")
	b.facts.Switchover = true
	a = b.begin("a", "A1")
	require.Equal(t, lease.Switchover, a.Reason)
	b.facts.Switchover = false
	requireCode(t, idempotency.Rejected, b.begin("a", ""))
	b.begin("a", "A1")
	for _, o := range []idempotency.Outcome{{}, {State: idempotency.InProgress}, succeeded("a\x00")} {
		requireCode(t, idempotency.Rejected, b.complete("a", "A1", o))
	}
	b.lose()
	for _, r := range []idempotency.ResolveRequest{
		{Outcome: succeeded("r"), Seen: "x"}, {Outcome: succeeded("r"), Actor: "x", Seen: " "},
		{Outcome: succeeded("r"), Actor: "x", Seen: "x", Rerun: true}, {Actor: "x", Seen: "x"}, {Outcome: idempotency.Outcome{State: idempotency.Unknown}, Actor: "x", Seen: "x"},
	} {
		r.Name, r.Attempt = name, "A1"
		ch, a := idempotency.Resolve(b.facts, b.policy, b.c, r)
		requireCode(t, idempotency.Rejected, a)
		require.Nil(t, ch.Record)
	}
}

// TestAnExitCodeIsKept, and decides nothing: a program of the version before tells the
// same outcome without it.
func TestAnExitCodeIsKept(t *testing.T) {
	t.Parallel()
	b := setup()
	b.begin("a", "A1")
	ended := failed("no such image")
	for _, bad := range []int{-1, 256} {
		ended.ExitCode = bad
		a := b.complete("a", "A1", ended)
		requireCode(t, idempotency.Rejected, a)
		require.Contains(t, a.Detail, "exit_code")
	}
	ended.ExitCode = 7
	requireCode(t, idempotency.Completed, b.complete("a", "A1", ended))
	requireCode(t, idempotency.Completed, b.complete("a", "A1", failed("no such image")))
	require.Equal(t, 7, b.begin("b", "A2").Record.ExitCode)
}

// The process lost its session while the answer was on its way, and asks again on the next one.
func TestI7_AnAttemptThatMissedItsAnswerGoesOnInTheNextSessionOfItsProcess(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		node, nonce string
		want        idempotency.Code
	}{
		"the same process":   {"a", "n", idempotency.Begun},
		"another process":    {"a", "n-2", idempotency.Running},
		"another node":       {"b", "n", idempotency.Running},
		"a copied directory": {"b", "n-2", idempotency.Running},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup()
			requireCode(t, idempotency.Begun, b.begin("a", "A1"))
			b.c.Sessions["S-next"] = lease.Session{ID: "S-next", Node: c.node, Nonce: c.nonce, TTL: ttl, ExpiresAt: b.facts.Now.Add(ttl)}
			next := caller("next")
			next.Nonce = c.nonce
			again := b.takes(idempotency.Begin(b.facts, b.policy, b.c, idempotency.BeginRequest{Caller: next, Attempt: "A1"}))
			requireCode(t, c.want, again)
			if c.want == idempotency.Begun {
				requireCode(t, idempotency.Completed, b.complete("next", "A1", succeeded("r-1")))
			}
		})
	}
}
