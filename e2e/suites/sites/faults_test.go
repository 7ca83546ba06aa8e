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

// faultKinds lists all that a run counts.
func faultKinds() (all []string) {
	for _, e := range allEpisodes() {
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
	for turn := dice.IntN(len(faults)); sleep(ctx, randomDuration(dice, 8*time.Second, 20*time.Second)); {
		f := faults[turn%len(faults)]
		to := pickRandom(dice, r.sites())
		before := spoiled()
		f.begin(to.outerRelay)
		if f.both {
			f.begin(to.other.outerRelay)
		}
		sleep(ctx, randomDuration(dice, 3*time.Second, 12*time.Second))
		to.outerRelay.Heal()
		to.other.outerRelay.Heal()
		if spoiled() > before {
			r.countFault(f.kind)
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
	for turn := dice.IntN(2); sleep(ctx, randomDuration(dice, 10*time.Second, 30*time.Second)); turn++ {
		kind, by := clockAhead, randomDuration(dice, 10*time.Minute, 2*time.Hour)
		if turn%2 == 1 {
			kind, by = clockBehind, -by
		}
		set(by)
		for until, seen := time.Now().Add(randomDuration(dice, 20*time.Second, 50*time.Second)), false; time.Now().Before(until) && sleep(ctx, 3*time.Second); {
			if !seen {
				seen = s.isClockNear(time.Now().Add(by))
				if seen {
					r.countFault(kind)
				}
			}
		}
		set(0)
	}
}

// mailbox has the letters of a run by the site that they are for.
type mailbox struct {
	*run
	questions, answers map[*site][]string
}

// spoilMessages carries messages by hand beside those that the sites send: crossed ones, and old ones
// again. That counts if the site has read them.
func (r *run) spoilMessages(ctx context.Context, dice *rand.Rand) {
	p := mailbox{run: r, questions: map[*site][]string{}, answers: map[*site][]string{}}
	for sleep(ctx, randomDuration(dice, 2*time.Second, 8*time.Second)) {
		s, what := pickRandom(dice, r.sites()), dice.IntN(5)
		r.hush.Lock()
		switch {
		case what == 0 || len(p.answers[s]) == 0 || len(p.questions[s]) == 0:
			p.exchangeCrosswise(s, s.other)
		case what <= 2:
			if p.answerQuestion(s, pickRandom(dice, p.questions[s])) != "" {
				r.countFault(repeatedQuestion)
			}
		case p.learnAnswer(s, pickRandom(dice, p.answers[s])):
			r.countFault(repeatedAnswer)
		}
		r.hush.Unlock()
	}
}

// exchangeCrosswise lets both sites ask, then both answer, then both learn.
func (p mailbox) exchangeCrosswise(a, b *site) {
	forB, forA := p.storeMessage(a, p.questions, "ask", b.name), p.storeMessage(b, p.questions, "ask", a.name)
	if forA == "" || forB == "" {
		return
	}
	forB, forA = p.answerQuestion(a, forA), p.answerQuestion(b, forB)
	bothAnswered := forA != "" && forB != ""
	if bothAnswered && p.learnAnswer(a, forA) && p.learnAnswer(b, forB) {
		p.countFault(crossedMessages)
	}
}

func (p mailbox) answerQuestion(s *site, question string) string {
	return p.storeMessage(s, p.answers, "answer", question)
}

func (p mailbox) learnAnswer(s *site, answer string) bool {
	_, err := s.tryCommand("domains", "learn", answer)
	return err == nil
}

// storeMessage keeps the letter that a command prints, and returns its file. That is empty if the site is
// down, or refuses.
func (p mailbox) storeMessage(from *site, box map[*site][]string, verb, argument string) string {
	text, err := from.tryCommand("domains", verb, argument)
	if err != nil {
		return ""
	}
	file, err := p.saveFile(text)
	if err != nil {
		p.Errorf("keep a letter: %v", err)
		return ""
	}
	box[from.other] = append(box[from.other], file)
	return file
}
