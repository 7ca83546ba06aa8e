package idempotency_test

import (
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/forgeyard/concurrency/shared/idempotency"
)

// TestI7_RandomCallersNeverExecuteTwice lets two nodes begin, complete, fall silent
// and come back while an operator resolves. A new execution must have been allowed by
// the last word on the one before: a failure that the policy retries, its own node
// that never executed it, or an operator who saw that nothing had happened.
func TestI7_RandomCallersNeverExecuteTwice(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		b := setup()
		b.policy.RetryFailed = rapid.Bool().Draw(t, "retry failed")
		attempts, allowed := 0, true
		node := rapid.SampledFrom([]string{"a", "b"})
		outcome := rapid.SampledFrom([]idempotency.Outcome{succeeded("r"), failed("r")})
		some := func() string { // mostly the one that has the key
			return rapid.SampledFrom([]string{b.c.Record.Attempt, b.c.Record.Attempt, "A" + strconv.Itoa(attempts)}).Draw(t, "attempt")
		}
		t.Repeat(map[string]func(*rapid.T){
			"begin": func(t *rapid.T) {
				attempts++
				if b.begin(node.Draw(t, "node"), "A"+strconv.Itoa(attempts)).Code != idempotency.Begun {
					return
				}
				if !allowed {
					t.Fatal("executed again, and nobody had allowed it")
				}
				allowed = false
			},
			"complete": func(t *rapid.T) {
				o := rapid.SampledFrom([]idempotency.Outcome{succeeded("r"), failed("r"), {State: idempotency.Unknown}}).Draw(t, "outcome")
				before := b.c.Record.State
				a := b.complete(node.Draw(t, "node"), some(), o)
				switch {
				case a.Code == idempotency.Completed && before == idempotency.InProgress:
					allowed = o.State == idempotency.FailedTerminal && b.policy.RetryFailed
				case a.Code == idempotency.Observed && a.Record.State != idempotency.Unknown && a.Record.Late != nil && a.Record.Late.State == idempotency.Succeeded && a.Record.Late.At.Equal(b.facts.Now):
					allowed = false
				}
			},
			"withdraw": func(t *rapid.T) {
				before := b.c.Record.State
				if a := b.withdraw(node.Draw(t, "node"), some()); a.Code == idempotency.Completed && before == idempotency.InProgress {
					allowed = true
				}
			},
			"resolve": func(t *rapid.T) {
				o := outcome.Draw(t, "outcome")
				rerun := o.State == idempotency.FailedTerminal && rapid.Bool().Draw(t, "rerun")
				known := b.c.Record.Resolution != nil
				if a := b.resolve(some(), o, rerun); a.Code == idempotency.Resolved && !known {
					allowed = rerun || o.State == idempotency.FailedTerminal && b.policy.RetryFailed
				}
			},
			"time": func(t *rapid.T) {
				b.passes(time.Duration(rapid.IntRange(5, 30).Draw(t, "seconds")) * time.Second)
			},
			"beat": func(t *rapid.T) { b.beat("S-" + node.Draw(t, "node")) },
		})
	})
}
