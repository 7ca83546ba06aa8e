package sitemodel

import (
	"cmp"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

const (
	halfIn    = domain.InFor / 2 // one tick of this search
	downAfter = 4                // ticks without a commit that count as down: the least site.down_for
)

// stage says how far sites.Service.Attend has come.
type stage uint8

const (
	idle stage = iota
	sent
	written
	comingBack
	cameBack
)

// process is one replica and its row. It is frozen for as long as it makes no move.
type process struct {
	id       int
	presence domain.Presence
	row      domain.Mark

	stage stage
	asked boottime.Instant
	wrote domain.Mark
	saw   domain.Other
	late  *domain.Mark // a renewal that the replica has given up, and that may still arrive
}

// replicaPair is a site with two replicas.
type replicaPair struct {
	replicas [2]process
	now      boottime.Instant
	quiet    uint8
	down     bool // and no start was counted since
}

// pairMove changes the replica p, and reports whether that is possible.
type pairMove struct {
	what string
	make func(y *replicaPair, p, other *process) bool
}

func pairMoves(late bool) []pairMove {
	at := func(s stage, change func(y *replicaPair, p, other *process)) func(*replicaPair, *process, *process) bool {
		return func(y *replicaPair, p, other *process) bool {
			if p.stage != s {
				return false
			}
			change(y, p, other)
			return true
		}
	}
	return []pairMove{
		{"sends a renewal", at(idle, func(y *replicaPair, p, _ *process) {
			p.stage = sent
			p.asked = y.now
			p.wrote = p.presence.Mark(y.now)
		})},
		{"has it written", at(sent, func(y *replicaPair, p, other *process) {
			y.writeRow(p, p.wrote)
			p.stage, p.saw = written, domain.Other{ID: strconv.Itoa(other.id), Mark: other.row}
		})},
		{"gives it up", at(sent, func(_ *replicaPair, p, _ *process) {
			mark := p.wrote
			if late {
				p.stage, p.late = idle, &mark
			}
		})},
		{"has a renewal written that it gave up", func(y *replicaPair, p, _ *process) bool {
			if p.late == nil {
				return false
			}
			y.writeRow(p, *p.late)
			p.late = nil
			return true
		}},
		{"gets the answer", at(written, (*replicaPair).finishRenewal)},
		{"has a start counted", at(comingBack, func(y *replicaPair, p, _ *process) {
			p.stage = cameBack
			y.quiet = 0
			y.down = false
		})},
		{
			"hears that it is counted",
			at(cameBack, func(_ *replicaPair, p, _ *process) { p.stage, p.presence = idle, p.presence.CameBack(p.asked) }),
		},
		{"has its call fail", func(_ *replicaPair, p, _ *process) bool { p.stage = idle; return true }},
		{"restarts", func(_ *replicaPair, p, _ *process) bool { *p = process{id: p.id + 2}; return true }},
	}
}

// writeRow is store.Attend.
func (y *replicaPair) writeRow(p *process, m domain.Mark) {
	p.row, y.quiet = domain.Mark{In: m.In, Renewals: max(m.Renewals, p.row.Renewals)}, 0
}

func (y *replicaPair) finishRenewal(p, _ *process) {
	next, comeBack := p.presence.Renewed(p.wrote, p.asked, y.now, []domain.Other{p.saw})
	p.presence = next
	p.stage = idle
	p.asked = y.now
	if comeBack {
		p.stage = comingBack
	}
}

// shape is a replicaPair without its absolute times and counts. Pairs of one shape behave alike.
type shape struct {
	replicas [2][14]int8
	quiet    uint8
	down     bool
}

func (y *replicaPair) shape() shape {
	a, b := y.shapeOf(&y.replicas[0], &y.replicas[1]), y.shapeOf(&y.replicas[1], &y.replicas[0])
	if slices.Compare(a[:], b[:]) > 0 {
		a, b = b, a
	}
	return shape{[2][14]int8{a, b}, y.quiet, y.down}
}

// shapeOf reads the fields of domain.Presence, which has no reason to show them to anybody else.
func (y *replicaPair) shapeOf(p, other *process) (s [14]int8) {
	age := func(at int64) int8 { return int8(min(y.now.Sub(boottime.Instant(at)), domain.InFor) / halfIn) }
	mark := func(m domain.Mark) int8 {
		return 3 + int8(cmp.Compare(m.Renewals, p.row.Renewals)) + 3*int8(bitIf(m.In, 0))
	}
	fields, id := reflect.ValueOf(&p.presence).Elem(), strconv.Itoa(other.id)
	s[0] = int8(p.stage)
	s[1] = mark(p.row)
	s[2] = mark(domain.Mark{Renewals: fields.FieldByName("renewals").Uint()})
	if p.presence.In(y.now) {
		s[3] = 1 + age(fields.FieldByName("since").Int())
	}
	if fields.FieldByName("probing").Bool() {
		s[4] = 1 + age(fields.FieldByName("began").Int())
	}
	if p.late != nil {
		s[5] = mark(*p.late)
	}
	if p.stage != idle {
		s[6] = age(int64(p.asked))
	}
	if p.stage == sent || p.stage == written {
		s[7] = mark(p.wrote)
	}
	reading := p.stage == written && !p.wrote.In
	if reading {
		s[8], s[9] = int8(bitIf(p.saw.In, 0)|bitIf(p.saw.ID == id, 1)), int8(bitIf(p.saw.ID == id && other.row.Renewals > p.saw.Renewals, 0))
	}
	for i, id := range []string{id, p.saw.ID} {
		if seen := fields.FieldByName("seen").MapIndex(reflect.ValueOf(id)); seen.IsValid() && (i == 0 || reading) {
			ahead := []uint64{other.row.Renewals, p.saw.Renewals}[i] > seen.FieldByName("renewals").Uint()
			s[10+2*i], s[11+2*i] = 1+int8(seen.FieldByName("increases").Int()), int8(bitIf(ahead, 0))
		}
	}
	return s
}

// SearchReplicas tries every order of the renewals, stalls and restarts of two replicas over the real
// domain.Presence. None may be in after the site was down, until a start is counted (S4).
// With late, a renewal may also be written after its replica has given it up.
func SearchReplicas(late bool) Result {
	moves := pairMoves(late)
	first := replicaPair{now: boottime.Instant(time.Hour), replicas: [2]process{{id: 0}, {id: 1}}}
	yards := map[shape]replicaPair{first.shape(): first}
	step := func(s *shape, i int) (bool, string) {
		y := yards[*s]
		if i == 2*len(moves) {
			y.now, y.quiet = y.now.Add(halfIn), min(y.quiet+1, downAfter)
			y.down = y.down || y.quiet == downAfter
		} else if !moves[i/2].make(&y, &y.replicas[i%2], &y.replicas[1-i%2]) {
			return false, ""
		}
		if y.down && (y.replicas[0].presence.In(y.now) || y.replicas[1].presence.In(y.now)) {
			return true, "a grant without a counted start: the site was down, and a replica is in"
		}
		*s = y.shape()
		if _, known := yards[*s]; !known {
			yards[*s] = y
		}
		return true, ""
	}
	states, broken, path := space[shape]{2*len(moves) + 1, step, func(shape) string { return "" }}.explore(first.shape())
	out := Result{States: states, Broken: broken}
	for _, i := range path {
		what := "time passes"
		if i < 2*len(moves) {
			what = []string{"one ", "two "}[i%2] + moves[i/2].what
		}
		out.Story = append(out.Story, what)
	}
	return out
}
