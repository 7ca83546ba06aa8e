package site

import (
	"context"
	"errors"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

const (
	messageDelay = 20 * time.Millisecond // at most
	linkTimeout  = 5 * time.Second
)

var errNoAnswer = errors.New("the other site does not answer")

// linkFaults is what happens to the messages that a site sends.
type linkFaults struct {
	cutUntil, loseUntil, delayUntil, repeatUntil time.Duration
	delayBy, repeatAfter                         time.Duration
}

// sendToOtherSite calls arrive when a message is at the other site, unless it is lost.
func (s *Site) sendToOtherSite(arrive func()) {
	takes := time.Millisecond + s.dice.UpTo(messageDelay)
	now := s.agenda.Now()
	m := &s.linkFaults
	switch {
	case now < m.cutUntil:
		s.notes.Struck(story.CutLink{})
		return
	case now < m.loseUntil && s.dice.OneIn(2):
		s.notes.Struck(story.LoseMessages{})
		return
	case now < m.delayUntil && s.dice.OneIn(2):
		s.notes.Struck(story.DelayMessages{})
		takes += m.delayBy
	}
	s.agenda.After(takes, arrive)
}

// maybeDuplicateMessage delivers a message once more, whatever becomes of the first one.
func (s *Site) maybeDuplicateMessage(l inmemory.Message) {
	if s.agenda.Now() < s.linkFaults.repeatUntil {
		s.agenda.After(s.linkFaults.repeatAfter, func() { s.other.readFile(l, messageDelay, story.RepeatMessages{}) })
	}
}

// readFile answers a question and sends the answer back as a file, or learns an answer. If the site
// has taken the message, that counts for a verb.
func (s *Site) readFile(l inmemory.Message, wayBack time.Duration, by story.Verb) {
	s.Operator.callReplica(func(ctx context.Context, r *Replica) {
		if l.Answers {
			if _, err := r.Sites.Learn(ctx, l); err == nil {
				s.notes.Struck(by)
			}
		} else if a, err := r.Sites.Answer(ctx, l); err == nil {
			s.agenda.After(wayBack, func() { s.other.readFile(a, 0, by) })
		}
	})
}

func (s *Site) noteQuestion(q inmemory.Message) {
	if _, known := s.askedAt[q.Now.UnixNano()]; !known {
		s.askedAt[q.Now.UnixNano()] = s.agenda.Now()
	}
}

func (s *Site) exchangeFiles(v story.Carry) {
	s.Operator.callReplica(func(ctx context.Context, r *Replica) {
		if q, err := r.Sites.Question(ctx, s.other.Name, true); err == nil {
			s.noteQuestion(q)
			s.agenda.After(v.Each, func() { s.other.readFile(q, v.Each, v) })
		}
	})
}

// link is the end of the link at one replica. It implements inmemory.Link.
type link struct{ *Replica }

func (l link) Hello(context.Context, string) (domain.Card, error) {
	return callOtherSite(l, func(ctx context.Context, r *Replica) (domain.Card, error) { return r.Sites.Hello(ctx) }, func(domain.Card) {})
}

func (l link) Ask(_ context.Context, _ domain.Peer, q inmemory.Message) (inmemory.Message, error) {
	if !l.actor.Dead() {
		l.site.noteQuestion(q)
		l.site.maybeDuplicateMessage(q)
	}
	answer := func(ctx context.Context, r *Replica) (inmemory.Message, error) {
		a, err := r.Sites.Answer(ctx, q)
		if err == nil {
			r.site.maybeDuplicateMessage(a)
		}
		return a, err
	}
	return callOtherSite(l, answer, func(a inmemory.Message) { l.site.readFile(a, 0, story.DelayMessages{}) })
}

// callOtherSite runs serve at a replica of the other site, and waits for the result. late gets one that comes after that.
func callOtherSite[T any](l link, serve func(context.Context, *Replica) (T, error), late func(T)) (result T, err error) {
	there, over := l.site.other, false
	err = errNoAnswer
	if there == nil || l.actor.Dead() {
		return result, err
	}
	l.site.sendToOtherSite(func() {
		there.Operator.callReplica(func(ctx context.Context, r *Replica) {
			got, failure := serve(ctx, r)
			if !r.Up() {
				return
			}
			there.sendToOtherSite(func() {
				if !over {
					result = got
					err = failure
					over = true
				} else if failure == nil {
					late(got)
				}
			})
		})
	})
	scheduler(l).pause(messageDelay)
	scheduler(l).poll(func() bool { return over }, linkTimeout)
	over = true
	return result, err
}
