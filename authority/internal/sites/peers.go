package sites

import (
	"context"
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/shared/domain"
)

// Unreachable is the reason for a site that had to be asked, and has not answered.
const Unreachable domain.Reason = "unreachable"

// Code is the fingerprint of the key with which a site signs, for operators to compare: 120 bits.
func Code(c domain.Credentials) string {
	if len(c.Keys) == 0 {
		return ""
	}
	sum := sha256.Sum256([]byte(c.Keys[0]))
	var groups []string
	for group := range slices.Chunk(sum[:15], 5) {
		groups = append(groups, base32.StdEncoding.EncodeToString(group))
	}
	return strings.Join(groups, "-")
}

// Introduction names another site.
type Introduction struct {
	Name, Address string
	Code          string // as that site shows it; empty: only fetch it
}

// Met is the response to an Introduction.
type Met struct {
	Stored  bool
	Code    string // of the other site
	Own     string // the name of this site
	OwnCode string
	Joined  bool // the other site belongs to the same sites already
}

// AddSite stores another site, or its new address or key. Without a code it stores nothing.
func (s *Service) AddSite(ctx context.Context, p access.Person, in Introduction) (Met, error) {
	m, met, err := s.fetchAndVerifyCard(ctx, p, in)
	if err != nil || in.Code == "" {
		return met, err
	}
	_, err = s.changeState(ctx, func(state domain.State, f domain.Facts) (domain.Change, error) {
		if err := s.checkNoNamesake(ctx, state, m); err != nil {
			return domain.Change{}, err
		}
		return state.AddSite(f, m)
	})
	if met.Stored = err == nil; met.Stored {
		err = s.recordPeerCopies(ctx, m.Card)
	}
	return met, err
}

// recordPeerCopies is for a handover before the other site has joined, and so has asked any question.
func (s *Service) recordPeerCopies(ctx context.Context, card domain.Card) error {
	all, err := s.readCopies(ctx)
	if err == nil {
		_, err = s.updateCopies(ctx, all, func(all copies) bool { return all.setPeerCopies(card.Name, card.Copies) })
	}
	return err
}

// checkNoNamesake fails if a known site still answers, and another authority is to take its name.
func (s *Service) checkNoNamesake(ctx context.Context, state domain.State, m domain.Meeting) error {
	known, ok := state.Peer(m.Card.Name)
	if !ok || known.Address == m.Address {
		return nil
	}
	card, err := s.cfg.Link.Hello(ctx, known.Address)
	if err == nil && card.Name == known.Name && (card.Founder != m.Card.Founder || Code(card.Credentials) != Code(m.Card.Credentials)) {
		return domain.Refuse(domain.StillUp, "another authority responds as %s at %s; stop it for good first", known.Name, known.Address)
	}
	return nil
}

// JoinSite makes this authority one of the sites of another, which has added it. It is refused while
// this one has anything that a handover would wait for or carry, outside the domains that it was given.
func (s *Service) JoinSite(ctx context.Context, p access.Person, in Introduction) (Met, error) {
	m, met, err := s.fetchAndVerifyCard(ctx, p, in)
	if err != nil || in.Code == "" {
		return met, err
	}
	r, err := s.readTrustedRecords(ctx)
	if err != nil {
		return met, err
	}
	f, peer := s.buildFacts(r), domain.Peer{Name: in.Name, Address: m.Address, Credentials: m.Card.Credentials}
	a, err := s.cfg.Link.Ask(ctx, peer, Letter{ID: f.Nonce, Message: domain.Greeting(f, m), Credentials: s.cfg.Credentials})
	if err == nil && a.ID != f.Nonce {
		err = errOtherQuestion
	}
	if err != nil {
		return met, domain.Refuse(Unreachable, "%s has not responded; has it added %s? %s", in.Name, s.cfg.Name, err)
	}
	joins := false
	joined, err := s.changeState(ctx, func(state domain.State, f domain.Facts) (domain.Change, error) {
		ch, err := state.Join(f, m, a.Message)
		if joins = err == nil && ch.State.Founder != state.Founder; joins {
			err = s.checkJoinLeavesNothing(ctx, ch.State.Index())
		}
		return ch, err
	})
	if met.Stored, met.Joined = err == nil, err == nil; err == nil && joins {
		err = s.checkNothingWasAddedDuringJoin(ctx, joined.Index())
	}
	return met, err
}

// fetchAndVerifyCard fetches the card of a site, and compares it with what the operator has entered.
func (s *Service) fetchAndVerifyCard(ctx context.Context, p access.Person, in Introduction) (domain.Meeting, Met, error) {
	m := domain.Meeting{Own: s.cfg.Name, By: p.Principal()}
	err := p.MayOn(access.Admin, access.AllTenants)
	if err == nil {
		err = checkSiteName("name", in.Name)
	}
	if err == nil {
		m.Address, err = canonicalAddress(in.Address)
	}
	if err == nil {
		err = s.checkAllReplicasAttend(ctx)
	}
	if err != nil {
		return m, Met{}, err
	}
	if m.Card, err = s.cfg.Link.Hello(ctx, m.Address); err != nil {
		return m, Met{}, domain.Refuse(Unreachable, "no site responds at %s: %s", m.Address, err)
	}
	met := Met{Code: Code(m.Card.Credentials), Own: s.cfg.Name, OwnCode: Code(s.cfg.Credentials), Joined: m.Card.Founder != ""}
	plain := strings.NewReplacer("-", "", " ", "")
	switch {
	case m.Card.Name != in.Name:
		return m, met, domain.Refuse(domain.UnknownSite, "the site at %s is called %.64q, not %s", m.Address, m.Card.Name, in.Name)
	case in.Code != "" && !strings.EqualFold(plain.Replace(strings.TrimSpace(in.Code)), plain.Replace(met.Code)):
		return m, met, domain.Refuse(domain.WrongKey, "the site at %s has another code; `forgeyard sites` at %s shows the right one", m.Address, in.Name)
	}
	return m, met, s.checkReachable(ctx, m)
}

func (s *Service) checkReachable(ctx context.Context, m domain.Meeting) error {
	if s.cfg.Reach == nil {
		return nil
	}
	if err := s.cfg.Reach(ctx, domain.Peer{Name: m.Card.Name, Address: m.Address, Credentials: m.Card.Credentials}); err != nil {
		return domain.Refuse(Unreachable, "site %s responds at %s, but requests would not reach it: %s", m.Card.Name, m.Address, err)
	}
	return nil
}

// KnownPeer is Peer by what this replica has read last. It does not use the store.
func (s *Service) KnownPeer(_ context.Context, name string) (domain.Peer, error) {
	if m := s.cache.Map(); m != nil {
		if p, ok := m.Peer(name); ok {
			return p, nil
		}
	}
	return domain.Peer{}, domain.Refuse(domain.UnknownSite, "site %s does not know a site %.64q; use `forgeyard sites add` there", s.cfg.Name, name)
}

// checkAllReplicasAttend fails while a replica lives that would not notice that its site came back.
func (s *Service) checkAllReplicasAttend(ctx context.Context) error {
	if _, err := s.readTrustedRecords(ctx); err != nil {
		return err
	}
	a, err := s.replica.Store.Attend(ctx, s.replica.Incarnation, domain.Mark{In: true}) // without a renewal the row proves nothing to other replicas
	if err != nil {
		return fmt.Errorf("list replicas: %w", err)
	}
	if slices.ContainsFunc(a.Absent, func(age time.Duration) bool { return age.Abs() < s.cfg.Live }) {
		return domain.Refuse(domain.NotNow, "a replica of %s has an older program or no site.name; replace it, and try again %s after it has stopped", s.cfg.Name, s.cfg.Live)
	}
	return nil
}

// canonicalAddress takes host:port too.
func canonicalAddress(text string) (string, error) {
	const longest = 255
	full := strings.TrimSpace(text)
	if !strings.Contains(full, "://") {
		full = "https://" + full
	}
	u, err := url.Parse(full)
	if err != nil || len(full) > longest || u.Scheme != "https" || u.Hostname() == "" || u.User != nil || strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment != "" {
		return "", &input.Error{Field: "address", Value: input.Clip(stripUserinfo(text)), Problem: "must be that of the listener for people, such as https://west.example:7401"}
	}
	return "https://" + u.Host, nil
}

// stripUserinfo keeps a password out of a message.
func stripUserinfo(address string) string { return address[strings.LastIndex(address, "@")+1:] }

// RemoveSite forgets a site that has no part in any domain.
func (s *Service) RemoveSite(ctx context.Context, p access.Person, name string) error {
	if err := p.MayOn(access.Admin, access.AllTenants); err != nil {
		return err
	}
	_, err := s.changeState(ctx, func(state domain.State, f domain.Facts) (domain.Change, error) {
		return state.RemoveSite(f, name, p.Principal())
	})
	return err
}

func checkSiteName(field, name string) error {
	if err := domain.CheckName(name); err != nil {
		return input.ScopeError(field, name, err)
	}
	return nil
}
