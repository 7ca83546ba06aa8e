package dashboard

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/shared/scope"
)

// maxSingleRows is how many scopes of one event are listed to be looked at one by one.
const maxSingleRows = 100

// caseView is a case with its scopes sorted into those that one decision can open, and the others.
type caseView struct {
	overview.Case
	Together   []*overview.Scope // no call without an outcome is known
	Single     []*overview.Scope
	Unknown    int    // of Single: a call has an unknown outcome
	Killed     int    // of Single: no call has, but a command was killed
	Unreported int    // of Together: the node of the last holder has not reported
	Place      string // of all Nodes
	Names      []string
}

func buildCaseViews(cases []overview.Case) []caseView {
	out := make([]caseView, len(cases))
	for i, c := range cases {
		e := caseView{Case: c, Place: overview.Place(c.Nodes)}
		for _, n := range c.Nodes {
			e.Names = append(e.Names, n.Name)
		}
		for _, s := range c.Scopes {
			e.addScope(s)
		}
		out[i] = e
	}
	return out
}

func (e *caseView) addScope(s *overview.Scope) {
	c := s.Closure
	if c != nil && c.Clean() && len(e.Scopes) > 1 {
		e.Together = append(e.Together, s)
		if c.IsHolderUnreported() {
			e.Unreported++
		}
		return
	}
	e.Single = append(e.Single, s)
	switch {
	case c == nil:
	case len(c.ProviderCalls()) > 0:
		e.Unknown++
	case len(c.Calls) > 0:
		e.Killed++
	}
}

// Shown returns the first rows of Single.
func (e caseView) Shown() []*overview.Scope { return firstN(e.Single, maxSingleRows) }

// reopenForm is the form with which a user opens the clean scopes of an event.
type reopenForm struct {
	Scopes  []*overview.Scope // those that the user may open
	Waiting int               // requests that get them next
	Silent  []string          // nodes whose reports after data loss are missing
	Lack    *missingRole      // if there are none
}

// Reopening returns the form for an event.
func (r *request) Reopening(e caseView) reopenForm {
	may := filterRows(e.Together, func(s *overview.Scope) bool { return r.User.MayOn(access.ForceRelease, s.Name) == nil })
	out := reopenForm{Scopes: firstN(may, operator.MaxReopened)}
	if len(may) == 0 {
		out.Lack = r.Lacks(access.ForceRelease, e.Together[0].Name)
	}
	for _, s := range out.Scopes {
		if len(out.Silent) == 0 || !slices.Equal(s.Closure.Silent, out.Silent) {
			out.Silent = slices.Compact(slices.Sorted(slices.Values(append(out.Silent, s.Closure.Silent...))))
		}
	}
	out.Waiting = overview.WaitingFor(out.Scopes)
	return out
}

// Ticked reports whether a scope's box is ticked: the user has to tick one whose holder may have sent
// calls that the authority does not know.
func (r *request) Ticked(s *overview.Scope) bool {
	if r.IsResent() {
		return slices.Contains(r.Form["scope"], string(r.Checked(s)))
	}
	return !s.Closure.IsHolderUnreported() || r.Value("select") == "all"
}

// Checked returns the value of a scope's box: the epoch that the page shows, and the scope.
func (*request) Checked(s *overview.Scope) verbatim {
	return verbatim(s.Closure.Record.Epoch.String() + " " + s.Name)
}

type blockedData struct {
	Events   []caseView
	Together int // the most that one decision can open

	Preview   *operator.Preview // of the ticked scopes
	PreviewOf int               // index of their event
}

func (d *Dashboard) showBlockedPage(r *request) (view, error) {
	data := blockedData{Events: buildCaseViews(r.Board.Events())}
	shape := fnv.New64a()
	for _, e := range data.Events {
		data.Together = max(data.Together, min(len(e.Together), operator.MaxReopened))
		fmt.Fprint(shape, e.Cause, e.Names, len(e.Single) > 0)
		for _, s := range e.Together {
			fmt.Fprint(shape, r.Checked(s), s.Closure.IsHolderUnreported())
		}
	}
	err := d.addReopenPreview(r, &data)
	return view{Template: "blocked", Nav: "blocked", Shape: fmt.Sprint(shape.Sum64()), Data: data}, err
}

// addReopenPreview runs only on request, because it reads each ticked scope.
func (d *Dashboard) addReopenPreview(r *request, data *blockedData) error {
	if !r.asksForPreview() {
		return nil
	}
	for i, e := range data.Events {
		var ticked []operator.Closure
		for _, s := range filterRows(e.Together, r.Ticked) {
			ticked = append(ticked, *s.Closure)
		}
		if len(ticked) > 0 {
			forecast, err := d.Operator.PreviewReopen(r.Context(), r.User, ticked)
			data.Preview, data.PreviewOf = &forecast, i
			return err
		}
	}
	r.Problem = describeError(errNothingTicked())
	return nil
}

func errNothingTicked() error {
	return &input.Error{Field: "scope", Problem: "tick at least one scope"}
}

// submitReopen opens the ticked scopes.
func (d *Dashboard) submitReopen(r *request) (view, error) {
	var scopes []operator.Checked
	for _, value := range r.PostForm["scope"] {
		number, name, _ := strings.Cut(value, " ")
		e, err := parseEpoch(number)
		if err != nil {
			return view{}, err
		}
		scopes = append(scopes, operator.Checked{Scope: name, Epoch: e, NamesAllEffects: true})
	}
	if len(scopes) == 0 {
		return view{}, errNothingTicked()
	}
	answers, err := d.Operator.Reopen(r.Context(), r.User, r.buildReopenCommand(scopes...))
	return reopenedView(answers), err
}

func (r *request) buildReopenCommand(scopes ...operator.Checked) operator.Reopening {
	return operator.Reopening{CommandID: r.Value("command"), Scopes: scopes, Seen: r.Value("seen"), Without: strings.Fields(r.Value("without"))}
}

// BoardScope returns the Board's entry for a scope that is given as text.
func (r *request) BoardScope(text string) *overview.Scope {
	s, _ := scope.Parse(text) // an invalid name reads as a free scope
	return r.Board.Scope(s)
}
