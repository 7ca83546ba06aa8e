package engine

import (
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/authority/store"
)

// writeNext runs the next batch. It blocks while no command is queued, and returns false when the
// queue is closed and empty. Only the one writer of this replica calls it.
func (e *Engine) writeNext() bool {
	var batch []*call
	batch, e.behind = gather(e.commands, e.behind, e.opts.MaxBatch, callKey)
	if wanted := stillWanted(batch); len(wanted) > 0 {
		e.run(wanted, 1)
	}
	return batch != nil
}

// callKey keeps two calls with one command id out of one transaction: the
// second one then finds the stored answer.
func callKey(c *call) string {
	if c.command.ID == "" {
		return ""
	}
	return c.command.Principal + "\x00" + c.command.ID
}

func stillWanted(batch []*call) []*call {
	kept := batch[:0]
	for _, c := range batch {
		if err := c.ctx.Err(); err == nil {
			kept = append(kept, c)
		} else {
			c.reply(Reply{Err: err})
		}
	}
	return kept
}

// widerLocks is how often a transaction may find out that it needs more locks
// (DESIGN 5.3).
const widerLocks = 3

// run brings every call of the batch to an answer.
func (e *Engine) run(batch []*call, attempt int) {
	commands := make([]decide.Command, len(batch))
	for i, c := range batch {
		commands[i] = c.command
	}
	began := e.opts.Clock.Boot()
	outcome, err := e.transact(commands)
	if err == nil {
		e.opts.Committed(commands, outcome)
		e.follow(batch, outcome)
		for i, c := range batch {
			c.reply(Reply{Result: outcome.Results[i]})
		}
		return
	}
	e.metrics.retries.WithLabelValues(class(err)).Inc()
	prompt := e.opts.Clock.Boot().Sub(began) < promptFailure
	switch {
	case e.stopping.Load() || !transient(err) || e.recoverFrom(err) != nil:
		e.giveUp(batch, attempt, err)
	case len(batch) > 1 && (errors.Is(err, store.ErrConflict) || (attempt >= e.opts.Attempts && prompt)):
		// A conflict, or something that the database will not take, is one
		// command's or few: the others get through without it.
		half := len(batch) / 2
		e.run(batch[:half], attempt)
		e.run(batch[half:], attempt)
	case attempt >= e.opts.Attempts:
		e.giveUp(batch, attempt, err)
	default:
		if c := class(err); c != classCut && c != classDomains { // after a raise or a read there is nothing to wait for
			e.driver.backOff(min(e.opts.Backoff<<(attempt-1), time.Second))
		}
		e.run(batch, attempt+1)
	}
}

// promptFailure is how fast a database that is there says no.
const promptFailure = 100 * time.Millisecond

func (e *Engine) giveUp(batch []*call, attempt int, err error) {
	e.opts.Log.Error("transaction given up", zap.Int("commands", len(batch)), zap.Int("attempts", attempt), zap.Error(err))
	for _, c := range batch {
		c.reply(Reply{Err: err})
	}
	e.looked(batch)
}

// transact runs one transaction over commands, and again with more scopes when
// it turns out that they concern more than they name.
func (e *Engine) transact(commands []decide.Command) (decide.Outcome, error) {
	needs := decide.Needs(commands)
	var wider *decide.WiderError
	for range widerLocks {
		outcome, err := e.attempt(commands, needs)
		if !errors.As(err, &wider) {
			return outcome, err
		}
		needs.Scopes = widen(needs.Scopes, wider)
	}
	return decide.Outcome{}, fmt.Errorf("%w: more scopes had to be locked each time: %w", store.ErrConflict, wider)
}

func (e *Engine) attempt(commands []decide.Command, needs store.Batch) (decide.Outcome, error) {
	ctx, cancel := e.driver.timeout()
	defer cancel()
	needs.Ahead = e.desk.Ahead(needs.Scopes)
	asked := e.opts.Clock.Boot()
	needs.Earliest, needs.Slack = e.earliest(asked), min(e.opts.LockDelay/4, longestSlack)
	var outcome decide.Outcome
	var loaded store.Loaded
	var changes store.Changes
	err := e.store.Transact(ctx, needs, func(l store.Loaded) (store.Changes, error) {
		if loaded.Remembered {
			e.metrics.outdated.Inc()
		}
		loaded = l
		pause, err := e.pauseFor(l, asked)
		if err != nil {
			return store.Changes{}, err
		}
		f := e.facts(l, pause)
		if f.Domains, f.Out, err = e.domains.For(l.Domains, l.Generation); err != nil {
			return store.Changes{}, err
		}
		changes, outcome, err = e.desk.Run(f, commands, l)
		return changes, err
	})
	took := e.opts.Clock.Boot().Sub(asked)
	e.metrics.transaction.Observe(took.Seconds())
	if err != nil {
		return decide.Outcome{}, err
	}
	e.metrics.batch.Observe(float64(len(commands)))
	e.committed()
	if loaded.Remembered {
		e.metrics.remembered.Inc()
		shorten(outcome.Results, needs.Slack)
	}
	if e.opts.Happened != nil {
		e.opts.Happened(decide.EventsOf(commands, loaded, changes, outcome))
	}
	return outcome, nil
}

// longestSlack is how far the time of a decision may lie behind the store's clock.
const longestSlack = 100 * time.Millisecond

// shorten takes the slack off the durations that a sidecar relies on. It counts them from its
// sending, and the time of the decision may lie before that.
func shorten(results []decide.Result, slack time.Duration) {
	for i := range results {
		results[i].Answer.Remaining = max(results[i].Answer.Remaining-slack, 0)
	}
}

func transient(err error) bool {
	var ahead *decide.AheadError
	return errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrConflict) || errors.Is(err, domaincache.ErrOutdated) ||
		errors.Is(err, store.ErrOutcomeUnknown) || errors.Is(err, ErrCut) || errors.Is(err, errFell) || errors.Is(err, store.ErrBehind) || errors.As(err, &ahead)
}

const (
	classCut     = "history-cut"
	classDomains = "domains-changed"
)

// class names an error in metrics.
func class(err error) string {
	var ahead *decide.AheadError
	switch {
	case errors.Is(err, store.ErrConflict):
		return "conflict"
	case errors.Is(err, store.ErrOutcomeUnknown):
		return "outcome-unknown"
	case errors.Is(err, store.ErrUnavailable):
		return "unavailable"
	case errors.Is(err, ErrCut), errors.Is(err, errFell), errors.Is(err, store.ErrBehind), errors.As(err, &ahead):
		return classCut
	case errors.Is(err, domaincache.ErrOutdated):
		return classDomains
	}
	return "other"
}
