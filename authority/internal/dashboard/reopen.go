package dashboard

import (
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
	answers, err := d.Operator.Reopen(r.Context(), r.Person, r.buildReopenCommand(checked))
	if err == nil {
		err = errorIfRejected(answers[0].Answer, false, nil)
	}
	return reopenedView(answers), err
}
