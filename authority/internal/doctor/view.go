package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/shared/domain"
)

// reader is what somebody may read.
type reader struct {
	all     bool
	person  access.Person
	tenants []string // in which the person reads at least one scope
}

func everything() reader { return reader{all: true} }

func readerOf(p access.Person) reader {
	return reader{all: p.MayOn(access.Read, access.AllTenants) == nil, person: p, tenants: p.TenantsWith(access.Read)}
}

func (r reader) reads(f *finding) bool {
	switch {
	case r.all:
		return true
	case !f.on.IsZero():
		return r.person.Reads(f.on)
	case f.in != "":
		return f.in == domain.Rest || r.person.MayOnPart(access.Read, string(f.in))
	case f.keysOf != "":
		return r.person.MayOn(access.Read, access.WholeTenant(f.keysOf)) == nil
	case f.Node != "":
		return slices.ContainsFunc(f.tenants, func(t string) bool { return slices.Contains(r.tenants, t) })
	}
	return true
}

// report limits the current run to what a reader may read.
func (d *Doctor) report(who reader) Report {
	r := d.current()
	out := Report{At: r.at, Replicas: slices.Clone(r.replicas), Store: r.store}
	for i, c := range checks() {
		result := d.result(c, r.verdicts[i], who)
		out.Checks, out.Severity = append(out.Checks, result), max(out.Severity, result.Severity)
	}
	for i := range out.Replicas {
		if !who.all {
			out.Replicas[i].Nodes = 0
		}
	}
	return out
}

func (d *Doctor) result(c check, v verdict, who reader) Result {
	out := Result{ID: c.id, Title: c.title, Summary: v.summary}
	if slices.Contains(d.cfg.Limits.Ignore, c.id) {
		out.Ignored, out.Summary = true, "doctor.ignore switches this check off."
		return out
	}
	for i := range v.findings {
		if f := &v.findings[i]; who.reads(f) {
			out.add(f.shownTo(who))
		}
	}
	_, plain := v.err.(plainError)
	switch {
	case v.err != nil && (plain || who.all):
		out.Severity, out.Summary = max(out.Severity, Unknown), fmt.Sprintf("The check could not run: %v.", v.err)
	case v.err != nil:
		out.Severity, out.Summary = max(out.Severity, Unknown), "The check could not run."
	case out.Severity == OK && !v.public && !who.all:
		out.Summary = "Found nothing in what you may read."
	}
	return out
}

func (f *finding) shownTo(who reader) Finding {
	out := f.Finding
	if f.cause != nil && who.all {
		out.Evidence += fmt.Sprintf(" The error is: %v.", f.cause)
	}
	return out
}

// add counts a finding, and lists it if there is room.
func (r *Result) add(f Finding) {
	if len(r.Findings) < MaxFindings {
		r.Findings = append(r.Findings, f)
	} else {
		r.More++
	}
	r.Severity, r.Summary = max(r.Severity, f.Severity), "Found "+count(len(r.Findings)+r.More, "problem")+"."
}

// with returns r with one more finding.
func (r Report) with(id string, f Finding) Report {
	r.Checks = slices.Clone(r.Checks)
	for i := range r.Checks {
		if c := &r.Checks[i]; c.ID == id && !c.Ignored && c.Severity != Unknown {
			c.Findings = slices.Clone(c.Findings)
			c.add(f)
			r.Severity = max(r.Severity, c.Severity)
		}
	}
	return r
}

// replicasOf sorts the peers by name. The first peer is this replica.
func replicasOf(peers []peer) []Replica {
	var out []Replica
	for i, p := range peers {
		out = append(out, Replica{ID: p.id, Name: p.Name, Software: p.Software, StartedAt: p.started, SeenAt: p.seenAt, Nodes: p.Connected, This: i == 0})
	}
	slices.SortFunc(out, func(a, b Replica) int { return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID)) })
	return out
}
