package sites_test

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/forgeyard/concurrency/e2e/relay"
)

// linkFault is done to the way to one site, or to both.
type linkFault struct {
	kind  string
	both  bool
	begin func(*relay.Relay)
}

// What a relay has held is delivered when it heals, also if its sender has given up and asked anew.
func linkFaults() []linkFault {
	return []linkFault{
		{"cut-link", true, (*relay.Relay).Refuse},
		{"cut-one-way", false, (*relay.Relay).Refuse},
		{"held-questions", true, func(r *relay.Relay) { r.Silence(relay.ToServer, true) }},
		{"held-answers", true, func(r *relay.Relay) { r.Silence(relay.ToClient, true) }},
		{"slow-link", true, func(r *relay.Relay) { r.Delay(time.Second) }},
	}
}

// The other faults beside the episodes.
const (
	clockAhead       = "clock-ahead"
	clockBehind      = "clock-behind"
	crossedMessages  = "crossed-letters"
	repeatedQuestion = "repeated-question"
	repeatedAnswer   = "repeated-answer"
)

// kinds lists all that a run counts.
func kinds() (all []string) {
	for _, e := range episodes() {
		all = append(all, e.kind)
	}
	for _, f := range linkFaults() {
		all = append(all, f.kind)
	}
	return append(all, clockAhead, clockBehind, crossedMessages, repeatedQuestion, repeatedAnswer)
}

// spoilLink takes the faults in turns. One counts if it has met traffic; else it comes again.
func (r *run) spoilLink(ctx context.Context, dice *rand.Rand) {
	faults := linkFaults()
	spoiled := func() int { return r.east.outerRelay.Spoiled() + r.west.outerRelay.Spoiled() }
	for turn := dice.IntN(len(faults)); pause(ctx, between(dice, 8*time.Second, 20*time.Second)); {
		f, to, before := faults[turn%len(faults)], pick(dice, r.sites()), spoiled()
		if f.begin(to.outerRelay); f.both {
			f.begin(to.other.outerRelay)
		}
		pause(ctx, between(dice, 3*time.Second, 12*time.Second))
		to.outerRelay.Heal()
		to.other.outerRelay.Heal()
		if spoiled() > before {
			r.count(f.kind)
			turn++
		}
	}
}

// spoilClock sets the clock of Postgres wrong by up to two hours, for long enough that generations are
// raised by it. That counts if the site shows the wrong time.
func (r *run) spoilClock(ctx context.Context, dice *rand.Rand) {
	s := r.onPostgres()
	set := func(by time.Duration) {
		if err := s.setClock(by); err != nil {
			r.Errorf("set the clock: %v", err)
		}
	}
	for turn := dice.IntN(2); pause(ctx, between(dice, 10*time.Second, 30*time.Second)); turn++ {
		kind, by := clockAhead, between(dice, 10*time.Minute, 2*time.Hour)
		if turn%2 == 1 {
			kind, by = clockBehind, -by
		}
		set(by)
		for until, seen := time.Now().Add(between(dice, 20*time.Second, 50*time.Second)), false; time.Now().Before(until) && pause(ctx, 3*time.Second); {
			if !seen {
				if seen = s.shows(time.Now().Add(by)); seen {
					r.count(kind)
				}
			}
		}
		set(0)
	}
}

// post has the letters of a run by the site that they are for.
type post struct {
	*run
	questions, answers map[*site][]string
}

// spoilMessages carries messages by hand beside those that the sites send: crossed ones, and old ones
// again. That counts if the site has read them.
func (r *run) spoilMessages(ctx context.Context, dice *rand.Rand) {
	p := post{run: r, questions: map[*site][]string{}, answers: map[*site][]string{}}
	for pause(ctx, between(dice, 2*time.Second, 8*time.Second)) {
		s, what := pick(dice, r.sites()), dice.IntN(5)
		r.hush.Lock()
		switch {
		case what == 0 || len(p.answers[s]) == 0 || len(p.questions[s]) == 0:
			p.cross(s, s.other)
		case what <= 2:
			if p.answer(s, pick(dice, p.questions[s])) != "" {
				r.count(repeatedQuestion)
			}
		case p.learn(s, pick(dice, p.answers[s])):
			r.count(repeatedAnswer)
		}
		r.hush.Unlock()
	}
}

// cross lets both sites ask, then both answer, then both learn.
func (p post) cross(a, b *site) {
	forB, forA := p.write(a, p.questions, "ask", b.name), p.write(b, p.questions, "ask", a.name)
	if forA == "" || forB == "" {
		return
	}
	forB, forA = p.answer(a, forA), p.answer(b, forB)
	if forA != "" && forB != "" && p.learn(a, forA) && p.learn(b, forB) {
		p.count(crossedMessages)
	}
}

func (p post) answer(s *site, question string) string {
	return p.write(s, p.answers, "answer", question)
}

func (p post) learn(s *site, answer string) bool {
	_, err := s.try("domains", "learn", answer)
	return err == nil
}

// write keeps the letter that a command prints, and returns its file. That is empty if the site is
// down, or refuses.
func (p post) write(from *site, box map[*site][]string, verb, argument string) string {
	text, err := from.try("domains", verb, argument)
	if err != nil {
		return ""
	}
	file, err := p.save(text)
	if err != nil {
		p.Errorf("keep a letter: %v", err)
		return ""
	}
	box[from.other] = append(box[from.other], file)
	return file
}
