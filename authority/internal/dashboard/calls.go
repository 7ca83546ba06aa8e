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
	data := callsData{Calls: firstN(r.Board.Calls, maxSingleRows), State: r.newFilterSelect("State", "state", words...)}
	q := operator.KeyQuery{State: states[slices.Index(words, data.State.Chosen)], Operation: r.Value("q"), Page: r.storePageRequest()}
	if tenant, operation, both := strings.Cut(q.Operation, "/"); both {
		q.Tenant, q.Operation = tenant, operation
	}
	keys, err := d.Operator.Keys(r.Context(), r.User, q)
	data.Keys, data.Pager = keys.Rows, r.newStorePager(keys)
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
	data := keyData{Record: r.Board.Keys[at], Choices: keyChoices()}
	var findings []operator.KeyFinding
	for _, c := range data.Choices {
		findings = append(findings, c.finding)
	}
	retries, err := d.Operator.PreviewResolveKey(r.Context(), r.User, data.Attempt, findings)
	for i, a := range retries {
		data.Choices[i].Retry = a
	}
	return view{Template: "key", Nav: "calls", Data: data}, err
}

type keyData struct {
	idempotency.Record
	Choices []keyChoice
}

// keyChoice is an outcome that an operator can give a key.
type keyChoice struct {
	Value, Label string
	Retry        idempotency.Answer // that a retry gets afterwards

	finding operator.KeyFinding
}

func keyChoices() []keyChoice {
	succeeded, failed := idempotency.Outcome{State: idempotency.Succeeded}, idempotency.Outcome{State: idempotency.FailedTerminal}
	return []keyChoice{
		{Value: "succeeded", Label: "It succeeded", finding: operator.KeyFinding{Outcome: succeeded}},
		{Value: "rerun", Label: "It had no effect", finding: operator.KeyFinding{Outcome: failed, Rerun: true}},
		{Value: "failed", Label: "It failed", finding: operator.KeyFinding{Outcome: failed}},
	}
}

func (d *Dashboard) submitResolveKey(r *request) (view, error) {
	var values []string
	for _, c := range keyChoices() {
		values = append(values, c.Value)
	}
	if err := input.CheckOneOf("outcome", r.Value("outcome"), values); err != nil {
		return view{}, err
	}
	found := keyChoices()[slices.Index(values, r.Value("outcome"))].finding
	found.Attempt = r.Value("attempt")
	found.Seen = r.Value("seen")
	found.Outcome.Ref = r.Value("ref")
	a, err := d.Operator.ResolveKey(r.Context(), r.User, found)
	if err == nil && a.Code != idempotency.Resolved {
		err = refusal{lease.Answer{Detail: cmp.Or(a.Detail, string(a.Code))}}
	}
	if err == nil && a.Reason == lease.Unchanged {
		return r.showUnchanged(a.Detail, d.showCallsPage)
	}
	return view{Redirect: "/calls#keys"}, err
}
