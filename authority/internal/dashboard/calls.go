package dashboard

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

type callsData struct {
	Calls []lease.Evidence
	State filterSelect
	Keys  []idempotency.Record
	Pager pager
}

// keyStateFilterOptions are the words of the page for the states of a key, in the order of its filter.
func keyStateFilterOptions() ([]string, []idempotency.State) {
	return []string{"all", "unknown", "running", "done", "failed"},
		[]idempotency.State{"", idempotency.Unknown, idempotency.InProgress, idempotency.Succeeded, idempotency.FailedTerminal}
}

func (d *Dashboard) showCallsPage(r *request) (view, error) {
	words, states := keyStateFilterOptions()
	data := callsData{Calls: firstN(r.Board.Calls, maxSingleRows), State: newFilterSelect(r, "State", "state", words...)}
	q := operator.KeyQuery{State: states[slices.Index(words, data.State.Chosen)], Operation: r.Value("q"), Page: r.storePageRequest()}
	if tenant, operation, both := strings.Cut(q.Operation, "/"); both {
		q.Tenant, q.Operation = tenant, operation
	}
	keys, err := d.Operator.Keys(r.Context(), r.Person, q)
	data.Keys, data.Pager = keys.Rows, newStorePager(r, keys)
	return view{Template: "calls", Nav: "calls", Shape: fixedShape, Data: data}, err
}

// Word returns the word for the state of a key.
func (callsData) Word(k idempotency.Record) string {
	words, states := keyStateFilterOptions()
	return words[max(slices.Index(states, k.State), 0)]
}

func (d *Dashboard) showResolveKeyForm(r *request) (view, error) {
	at := slices.IndexFunc(r.Board.Keys, func(k idempotency.Record) bool { return k.Attempt == r.Value("attempt") })
	if at < 0 {
		return view{}, fmt.Errorf("attempt %s: %w: its outcome is known by now, or you cannot see its tenant", input.Clip(r.Value("attempt")), coordinator.ErrNotFound)
	}
	return view{Template: "key", Nav: "calls", Data: r.Board.Keys[at]}, nil
}

func (d *Dashboard) submitResolveKey(r *request) (view, error) {
	const rerun = "rerun"
	outcome := r.Value("outcome")
	if err := input.CheckOneOf("outcome", outcome, []string{"succeeded", "failed", rerun}); err != nil {
		return view{}, err
	}
	found := operator.KeyFinding{
		Attempt: r.Value("attempt"), Seen: r.Value("seen"), Rerun: outcome == rerun,
		Outcome: idempotency.Outcome{State: idempotency.FailedTerminal, Ref: r.Value("ref")},
	}
	if outcome == "succeeded" {
		found.Outcome.State = idempotency.Succeeded
	}
	a, err := d.Operator.ResolveKey(r.Context(), r.Person, found)
	if err == nil && a.Code != idempotency.Resolved {
		err = refusal{lease.Answer{Detail: cmp.Or(a.Detail, string(a.Code))}}
	}
	return view{Redirect: "/calls#keys"}, err
}
