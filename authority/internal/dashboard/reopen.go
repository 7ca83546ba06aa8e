package dashboard

import (
	"net/http"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
)

// submitOutcomesAndReopen records the outcomes of the calls of one scope, and reopens it.
func (d *Dashboard) submitOutcomesAndReopen(r *request) (view, error) {
	e, err := r.parseEpochField()
	if err != nil {
		return view{}, err
	}
	checked := operator.Checked{Scope: r.Value("s"), Epoch: e, NamesAllEffects: r.Value("final") == ""}
	for _, id := range r.PostForm["call"] {
		checked.Resolutions = append(checked.Resolutions, lease.Resolution{Effect: id, Outcome: effect.State(r.Value("outcome-" + id)), Seen: r.Value("seen")})
	}
	answers, err := d.Operator.Reopen(r.Context(), r.User, r.buildReopenCommand(checked))
	if err == nil {
		err = errorIfRejected(answers[0].Answer, false, nil)
	}
	return reopenedView(answers), err
}

// reopenedData sorts the scopes of a reopening by what was stored.
type reopenedData struct {
	Recorded   []operator.Reopened // by this request
	Unchanged  []operator.Reopened // they were open already
	Refused    []operator.Reopened
	SentBefore int // scopes that an earlier sending of the form has decided
}

func reopenedView(answers []operator.Reopened) view {
	var data reopenedData
	for _, a := range answers {
		isReplay := a.Answer.Code == lease.Done && a.Replayed
		switch {
		case a.IsRecorded():
			data.Recorded = append(data.Recorded, a)
		case isReplay, a.Answer.Reason == lease.KeyConflict:
			data.SentBefore++
		case a.Open():
			data.Unchanged = append(data.Unchanged, a)
		default:
			data.Refused = append(data.Refused, a)
		}
	}
	if data.SentBefore == len(answers) {
		return sentBeforeView(http.StatusOK)
	}
	return view{Template: "reopened", Nav: "blocked", Data: data}
}
