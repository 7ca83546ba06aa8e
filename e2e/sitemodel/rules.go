package sitemodel

import (
	"time"

	"github.com/forgeyard/concurrency/shared/rules/domain"
)

const (
	tick = time.Second
	// Wall clocks count in generations of five minutes. Between two take-overs or restores they go on by
	// later, which is more than generations are raised meanwhile. Each site's is skew ahead of the one before.
	later, skew = 30, 3
	// joinersGeneration is that of west when it joins late. It has risen since east added west.
	joinersGeneration = 9
)

var origin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// rule names a method of domain.State.
type rule uint8

const (
	ruleQuestion rule = iota
	ruleAnswer
	ruleLearn
	ruleComeBack
	ruleRestore // ComeBack after a cut of the history
	ruleStopWaiting
	ruleGiveUp
	ruleEvicted
	ruleEmptied
	ruleEndPause
	ruleName
	ruleDismiss
	ruleBegin
	ruleCancel
	ruleContinue
	ruleTakeOver
	ruleAdd
	ruleGreeting
	ruleJoin
)

// call is a rule with everything that it reads.
type call struct {
	rule                rule
	site, other, domain uint8
	flag                bool // all, empty or destroyed; with ruleRestore: the memory is kept
	pausing             bool
	backedUp            bool  // and no change was made since
	starts              uint8 // new ones are numbered from here
	clock               uint16
	stored              stored
	backup              uint32
	msg                 packedMessage
}

type result struct {
	stored          stored
	msg             packedMessage
	refused         bool
	dataLoss        bool  // the site has noticed that it was put back, and has come back
	renewed, paused uint8 // bits of the domains with a new nonce, and with a new pause
	missed          uint8 // bits of the sites that must be down
}

// rules runs the real rules. They are pure, so each call is made once.
type rules struct {
	tables
	Config
	results map[call]result
}

func (r *rules) runRule(c call) result {
	const maxCached = 1 << 19
	out, ok := r.results[c]
	if ok {
		return out
	}
	if len(r.results) == maxCached {
		clear(r.results)
	}
	s := r.unpackState(c.stored)
	ch, m, err := r.callRule(c, s, &out)
	out.refused = err != nil
	if err == nil {
		ch.State = r.keepHistory(c, s, ch.State, &m, &out)
		out.stored, out.msg = r.packState(ch.State), r.packMessage(m)
		for _, row := range ch.State.Rows {
			out.renewed |= bitIf(row.Nonce != nonceText(open), domainOf(row.Pattern))
			out.paused |= bitIf(row.Pause.ID != "", domainOf(row.Pattern))
		}
	}
	r.results[c] = out
	return out
}

func bitIf(set bool, n uint8) uint8 {
	if set {
		return 1 << n
	}
	return 0
}

// ttl is for how many ticks a holder acts after a renewal. Those of east take longest.
func (c Config) ttl(site uint8) uint8 {
	if site == 0 || c.SlowHolders {
		return 2
	}
	return 1
}

func (r *rules) facts(c call) domain.Facts {
	return domain.Facts{
		Now:        origin.Add(time.Duration(c.clock+skew*uint16(c.site)) * 5 * time.Minute),
		Nonce:      nonceText(fresh),
		Generation: 1,
		Pausing:    c.pausing,
		Silence:    time.Duration(r.ttl(c.site)) * tick,
	}
}

func (r *rules) callRule(c call, s domain.State, out *result) (ch domain.Change, m domain.Message, err error) {
	f, p := r.facts(c), patterns[c.domain]
	ch.State = s
	if r.Begin == Joining && !s.InUse() && c.site > 0 {
		f.Generation = joinersGeneration
	}
	switch c.rule {
	case ruleQuestion:
		m, err = s.Ask(f, names[c.other], c.flag)
	case ruleAnswer:
		return s.Answer(f, r.unpackMessage(c.msg))
	case ruleLearn:
		ch, err = s.Learn(f, r.unpackMessage(c.msg))
	case ruleComeBack:
		ch, err = s.ComeBack(f, s)
	case ruleRestore:
		ch, err = r.restoreBackup(c, s, f)
	case ruleStopWaiting:
		ch = s.StopWaiting(f)
	case ruleGiveUp:
		ch = s.GiveUp(f, p)
	case ruleEvicted:
		ch = s.Evicted(f, p)
	case ruleEmptied:
		ch = s.Emptied(f, p)
	case ruleEndPause:
		ch = s.EndPause(f, p, r.row(c.stored, c.domain).Pause)
	case ruleContinue:
		ch, err = s.ContinueHandover(f, p, c.flag)
	case ruleGreeting:
		m = domain.Greeting(f, r.meeting(c))
	default:
		ch, err = r.callOperatorRule(c, s, f, out)
	}
	return ch, m, err
}

// callOperatorRule runs the rules that users call.
func (r *rules) callOperatorRule(c call, s domain.State, f domain.Facts, out *result) (domain.Change, error) {
	w := domain.Wanted{Pattern: patterns[c.domain], Site: names[c.other]}
	switch c.rule {
	case ruleName:
		return s.NameStandby(f, w)
	case ruleDismiss:
		return s.Dismiss(f, w.Pattern, "", "")
	case ruleBegin:
		return s.BeginHandover(f, w)
	case ruleCancel:
		return s.CancelHandover(f, w.Pattern, "")
	case ruleAdd:
		return s.AddSite(f, r.meeting(c))
	case ruleJoin:
		answer := r.unpackMessage(c.msg)
		answer.Now = f.Now
		return s.Join(f, r.meeting(c), answer)
	}
	rows, err := s.Takeable(w.Pattern, w.Site, c.flag)
	if err != nil {
		return domain.Change{}, err
	}
	for _, row := range rows {
		for _, name := range append(row.Missed(s.Site), row.Partner(s.Site)) {
			out.missed |= bitIf(name != "", siteOf(name))
		}
	}
	return s.TakeOver(f, domain.TakeOver{Rows: rows, Destroyed: c.flag})
}

func (r *rules) meeting(c call) domain.Meeting {
	f := r.facts(call{site: c.other, clock: c.clock})
	card := domain.Card{Name: names[c.other], Generation: f.Generation, Silence: f.Silence, Now: f.Now}
	if c.site != 0 {
		card.Founder = names[0]
	}
	return domain.Meeting{Own: names[c.site], Card: card}
}

// restoreBackup lets the backup come back. newest is the state that the restore has lost.
func (r *rules) restoreBackup(c call, newest domain.State, f domain.Facts) (domain.Change, error) {
	backup := r.unpackState(stored{state: c.backup})
	if r.Marker < Unnoticed {
		f.DataLossAt = f.Now
	}
	switch {
	case r.Marker >= Outdated:
		newest = backup
	case !c.flag:
		newest = domain.State{}
	case c.backup != c.stored.state:
		newest.Serial++
	}
	return backup.ComeBack(f, newest)
}
