package dashboard

import (
	"slices"
	"strconv"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// LacksToMove returns nil if the user may change the priority of the job.
func (r *request) LacksToMove(j priorityData) *missingRole {
	for _, s := range j.Scopes {
		if !operator.MayPrioritize(r.User, s) {
			return r.Lacks(access.ManageReservation, s)
		}
	}
	return nil
}

type priorityData struct {
	jobData
	Preview *operator.Preview // nil until a priority is given
}

// NewPosition returns the position of the job after the decision, or 0 if it then waits no more.
func (p priorityData) NewPosition() int {
	queue := filterRows(p.Preview.Waiting, func(w waitqueue.Waiter) bool { return slices.Contains(w.Scopes(), p.Of.Scope) })
	return 1 + slices.IndexFunc(queue, func(w waitqueue.Waiter) bool { return w.ID == p.Job.Request })
}

func (d *Dashboard) showPriorityForm(r *request) (view, error) {
	job, err := d.loadJobData(r)
	if err != nil || job.Of == nil {
		return view{Redirect: pageURL("/job", "id", r.Value("id"))}, err
	}
	data := priorityData{jobData: job}
	if r.IsResent() {
		var forecast operator.Preview
		priority, problem := r.parsePriorityField()
		if problem == nil {
			forecast, problem = d.Operator.PreviewPrioritize(r.Context(), r.User, job.Job.Request, priority)
		}
		data.Preview, err = r.toPreview(forecast, problem)
	}
	return view{Template: "priority", Nav: "waiting", Data: data}, err
}

func (r *request) parsePriorityField() (int, error) {
	priority, err := usertext.Int(r.Value("priority"))
	if err != nil {
		return 0, &input.Error{Field: "priority", Value: input.Clip(r.Value("priority")), Problem: "must be 0 to " + strconv.Itoa(waitqueue.MaxPriority)}
	}
	return priority, nil
}

func (d *Dashboard) submitPriority(r *request) (view, error) {
	priority, err := r.parsePriorityField()
	if err != nil {
		return view{}, err
	}
	a, replayed, err := d.Operator.Prioritize(r.Context(), r.User, operator.NewPriority{
		CommandID: r.Value("command"),
		Request:   r.Value("id"),
		Priority:  priority,
		Reason:    r.Value("reason"),
	})
	if err == nil && a.Reason == lease.Unchanged {
		return r.showUnchanged(a.Detail, d.showJobPage)
	}
	return view{Redirect: pageURL("/job", "id", r.Value("id"))}, errorIfRejected(a, replayed, err)
}
