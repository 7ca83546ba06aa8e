package sites

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/domain"
)

// Letter is a message between sites, in JSON: a question or an answer.
type Letter struct {
	ID string `json:"id"` // a response has the ID of its request
	domain.Message
	Credentials domain.Credentials `json:"credentials"` // of the sender

	Survey *Survey `json:"survey,omitempty"` // in a question
	Report *Report `json:"report,omitempty"` // in the answer to that

	CopyRequest *copyRequest  `json:"copy_request,omitempty"` // in a question
	Copy        *copyResponse `json:"copy,omitempty"`         // in the answer to that

	Luggage []Luggage `json:"luggage,omitempty"` // without Copy, in an answer by which the asker gains domains
}

// Link carries messages. It signs what it sends, and returns only what the other site has signed.
type Link interface {
	// Hello returns the card of the site that listens at an address, signed with the first key of that card.
	Hello(ctx context.Context, address string) (domain.Card, error)
	// Ask returns the answer to a question, signed with one of the keys of the peer.
	Ask(ctx context.Context, to domain.Peer, question Letter) (Letter, error)
}

// Hello returns the card of this site. It fails while the database is unavailable, so an answer shows that
// the site is not down.
func (s *Service) Hello(ctx context.Context) (domain.Card, error) {
	r, err := s.cache.Read(ctx)
	if err != nil {
		return domain.Card{}, err
	}
	f := s.buildFacts(r)
	return domain.Card{
		Name:        s.cfg.Name,
		Founder:     r.State.Founder,
		Credentials: s.cfg.Credentials,
		Generation:  f.Generation,
		Silence:     f.Silence,
		Now:         f.Now,
		Copies:      s.replication != nil,
	}, nil
}

// Peer returns another site, for the check of its signature.
func (s *Service) Peer(ctx context.Context, name string) (domain.Peer, error) {
	r, err := s.cache.Read(ctx)
	p, ok := r.State.Peer(name)
	if err == nil && !ok {
		err = domain.Refuse(domain.UnknownSite, "site %s does not know a site %.64q; use `forgeyard sites add` there", s.cfg.Name, name)
	}
	return p, err
}

// Question returns the question for another site. Set all if the question travels as a file.
func (s *Service) Question(ctx context.Context, to string, all bool) (Letter, error) {
	r, err := s.readTrustedRecords(ctx)
	if err != nil {
		return Letter{}, err
	}
	f := s.buildFacts(r)
	m, err := r.State.Ask(f, to, all)
	if err != nil {
		return Letter{}, err
	}
	q := Letter{ID: f.Nonce, Message: m, Credentials: s.cfg.Credentials}
	limit := linkPageSize
	if all {
		limit = filePageSize
	}
	q.CopyRequest, err = s.buildCopyRequest(ctx, r, m, limit)
	return q, err
}

// Answer answers a question whose signature was checked.
func (s *Service) Answer(ctx context.Context, q Letter) (Letter, error) {
	a := Letter{ID: q.ID, Credentials: s.cfg.Credentials}
	state, err := s.changeState(ctx, func(state domain.State, f domain.Facts) (ch domain.Change, err error) {
		ch, a.Message, err = state.Answer(f, q.Message)
		return ch, err
	})
	if err != nil {
		return Letter{}, err
	}
	s.recordHeardFrom(ctx, q.From)
	if state.Missing != 0 {
		return Letter{}, state.CheckHistories(q.Message)
	}
	a.Report, err = s.buildReport(ctx, q.Survey)
	attachErr := s.attachDomainState(ctx, state, q, &a)
	err = cmp.Or(err, attachErr)
	if err != nil {
		return Letter{}, err
	}
	return a, nil
}

// Learnt is the result of applying an answer.
type Learnt struct {
	Counted, Ignored []domain.Pattern          // answers to an open question, and to one that is not open
	Waits            map[domain.Pattern]string // why the other site has not answered
	Behind           bool                      // the copy of a domain needs another answer
}

// Learn applies an answer whose signature was checked. The state of a domain is stored before the
// domain. If that fails, the rest of the answer still counts: it may take another domain away.
func (s *Service) Learn(ctx context.Context, a Letter) (Learnt, error) {
	var out Learnt
	var historyErr error // the histories of the two sites do not fit together
	var storeErr error   // the state of a domain was not stored
	learn := func(state domain.State, f domain.Facts) (domain.Change, error) {
		ch, err := state.Learn(f, a.Message)
		historyErr = state.CheckHistories(a.Message)
		if err != nil || historyErr != nil {
			return ch, err
		}
		usable, behind, err := s.receiveDomainState(ctx, state, ch.State, a)
		storeErr = err
		out = classifyAnswer(state, usable)
		out.Behind = behind
		return state.Learn(f, usable)
	}
	for range maxChangeAttempts {
		_, err := s.changeState(ctx, learn)
		if err != nil || historyErr != nil {
			return Learnt{}, cmp.Or(err, historyErr)
		}
		if !errors.Is(storeErr, store.ErrConflict) {
			break
		}
	}
	if len(out.Ignored) > 0 {
		s.metrics.ignored.Inc()
		s.log.Info("ignored a response to a request that is no longer open",
			zap.String("site", a.From), zap.Int("domains", len(out.Ignored)))
	}
	s.recordHeardFrom(ctx, a.From)
	return out, storeErr
}

func classifyAnswer(state domain.State, a domain.Message) Learnt {
	out := Learnt{Waits: map[domain.Pattern]string{}}
	for _, d := range a.Domains {
		switch {
		case state.Counts(d):
			out.Counted = append(out.Counted, d.Pattern)
		case d.Nonce != "":
			out.Ignored = append(out.Ignored, d.Pattern)
		case d.Waits != "":
			out.Waits[d.Pattern] = d.Waits
		}
	}
	return out
}

func (s *Service) recordHeardFrom(ctx context.Context, site string) {
	if err := s.replica.Store.HeardFrom(ctx, site); err != nil {
		s.log.Warn("store the time of the last message of a site", zap.String("site", site), zap.Error(err))
	}
}

// errOtherQuestion is for an answer that was made earlier, or by another site.
var errOtherQuestion = errors.New("the response belongs to another request")

// syncWithPeer asks another site, applies its answer, and stores the keys that it has signed just
// now.
func (s *Service) syncWithPeer(ctx context.Context, to domain.Peer) (Learnt, error) {
	q, err := s.Question(ctx, to.Name, false)
	if err != nil {
		return Learnt{}, err
	}
	q.Survey = handoverSurvey(s.cache.Map(), to.Name)
	a, err := s.cfg.Link.Ask(ctx, to, q)
	answersQuestion := a.ID == q.ID && a.From == to.Name
	if err == nil && !answersQuestion {
		s.metrics.ignored.Inc()
		err = errOtherQuestion
	}
	if err != nil {
		return Learnt{}, fmt.Errorf("ask site %s: %w", to.Name, err)
	}
	s.polls.storeReport(to.Name, q.Survey, a.Report)
	out, err := s.Learn(ctx, a)
	hasNewCredentials := a.Credentials.Trust != to.Trust || !slices.Equal(a.Credentials.Keys, to.Keys)
	if err == nil && hasNewCredentials {
		_, err = s.changeState(ctx, func(state domain.State, f domain.Facts) (domain.Change, error) {
			return state.TrustSite(f, to.Name, a.Credentials), nil
		})
	}
	return out, err
}
