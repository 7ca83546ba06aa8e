package sim

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/machine"
	"github.com/forgeyard/concurrency/e2e/sim/site"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// What is counted beside the verbs.
const (
	Followed = "other-site" // a job went to the other site
	CameBack = "way-back"   // a domain went there and back
)

// roundTrip is the way of one domain to the other site and back.
type roundTrip struct {
	domain   domain.Pattern
	granted  []*site.Site // one after the other
	job      *machine.Job
	at       *site.Site // of the job
	nextStep string     // what has to happen next
}

const stations = 3

// checkWayBack judges that no domain is stuck: without a further take-over, each one grants and can be moved.
func (w *world) checkWayBack(v story.WayBack) {
	w.returning = "the way back has not begun"
	if wait := w.quietAt - w.agenda.Now(); wait > 0 {
		w.agenda.After(wait, func() { w.checkWayBack(v) })
		return
	}
	for _, s := range w.sites {
		for _, p := range s.Domains() {
			if domain.Pattern(v.Domain).Contains(p) && !slices.ContainsFunc(w.roundTrips, func(j *roundTrip) bool { return j.domain == p }) {
				w.roundTrips = append(w.roundTrips, &roundTrip{domain: p})
			}
		}
	}
	w.returning = ""
	for _, j := range w.roundTrips {
		w.advanceRoundTrip(j)
		if len(j.granted) < stations {
			w.returning = fmt.Sprintf("%s has no way back: %s", j.domain, j.nextStep)
		}
	}
	if w.returning != "" {
		w.agenda.After(time.Second, func() { w.checkWayBack(v) })
	}
}

// listOwners lists the sites whose database says that they serve a domain.
func (w *world) listOwners(p domain.Pattern) []*site.Site {
	return slices.DeleteFunc(slices.Clone(w.sites), func(s *site.Site) bool { return !s.Serves(p) })
}

func (w *world) advanceRoundTrip(j *roundTrip) {
	if j.job != nil && j.job.Ended() {
		if j.job.State == machine.Done {
			w.noteGrantAtSite(j)
		}
		j.job = nil
	}
	owners := w.listOwners(j.domain)
	if len(j.granted) == stations || j.job != nil {
		return
	}
	if len(owners) != 1 {
		j.nextStep = fmt.Sprintf("%d sites serve it", len(owners))
		return
	}
	j.at = owners[0]
	j.at.Operator.Decide(story.OpenDomain{Domain: string(j.domain)})
	scopes, nodes := j.at.Scopes(j.domain), w.nodesOf(j.at)
	switch {
	case len(j.granted) > 0 && j.granted[len(j.granted)-1] == j.at:
		j.nextStep = j.at.Name + " does not hand it over"
		j.at.Operator.Decide(story.Handover{Domain: string(j.domain)})
	case len(scopes) == 0 || len(nodes) == 0:
		w.noteGrantAtSite(j)
	default:
		name, sc := "back"+strconv.Itoa(len(w.jobs)), scopes[len(w.jobs)%len(scopes)]
		j.nextStep = j.at.Name + " does not grant " + sc.Name()
		j.job = nodes[len(w.jobs)%len(nodes)].Run(story.Run{
			Job:     name,
			Scopes:  []string{site.NameOf(sc)},
			Wait:    20 * time.Second,
			Patient: true,
			Calls:   1,
		}, nil)
		w.jobs[name] = j.job
	}
}

func (w *world) noteGrantAtSite(j *roundTrip) {
	j.granted = append(j.granted, j.at)
	if len(j.granted) == stations {
		w.notes.Count(CameBack)
	}
}

func (w *world) nodesOf(s *site.Site) []*machine.Machine {
	return slices.DeleteFunc(slices.Clone(w.machines), func(m *machine.Machine) bool { return m.Site != s || m.Retired() })
}

// mostHops bounds how often a job goes to the other site. During a handover each may name the other one.
const mostHops = 4

// retryAtOtherSite starts a job again at the other site when it is refused with other-site. Its name gets a ' each time.
func (w *world) retryAtOtherSite(j *machine.Job, from *site.Site, v story.Run, hops int) {
	j.SentOn = func() {
		nodes := w.nodesOf(from.Other())
		if hops == mostHops || len(nodes) == 0 {
			return
		}
		w.notes.Count(Followed)
		w.agenda.After(time.Duration(hops)*time.Second, func() {
			v.Job += "'"
			next := nodes[len(w.jobs)%len(nodes)].Run(v, nil)
			w.jobs[v.Job] = next
			w.retryAtOtherSite(next, from.Other(), v, hops+1)
		})
	}
}

func (w *world) expectOwner(v story.ExpectOwner) {
	var names []string
	for _, s := range w.listOwners(domain.Pattern(v.Domain)) {
		names = append(names, s.Name)
	}
	if got := fmt.Sprint(names); got != "["+v.Is+"]" {
		w.verdict.Break("expect", "%s is served by %s, not by [%s]", v.Domain, got, v.Is)
	}
}

func (w *world) joinSites(v story.Join) {
	s, known := findSubject[*site.Site](w, v.Authority)
	founder, alsoKnown := findSubject[*site.Site](w, v.To)
	switch {
	case !known || !alsoKnown:
	case s.Judge.Site == "" || founder.Judge.Site == "":
		w.verdict.Break("story", "join: %s and %s need the option site", s.Name, founder.Name)
	default:
		s.JoinAfterHandover(founder, v.Handover)
		w.slack = 3 * max(s.MaxTTL(), founder.MaxTTL())
	}
}
