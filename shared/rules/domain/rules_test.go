package domain_test

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

const acme domain.Pattern = "acme/*"

// site applies rules to its state.
type site struct {
	domain.State
	t          *testing.T
	name       string
	now        time.Time
	dataLossAt time.Time
	nonces     int
	events     []domain.Action
}

func (s *site) facts() domain.Facts {
	s.nonces++
	return domain.Facts{Now: s.now, Nonce: fmt.Sprint(s.name, s.nonces), Generation: 1, DataLossAt: s.dataLossAt, Silence: time.Minute}
}

func (s *site) store(ch domain.Change, err error) {
	s.t.Helper()
	require.NoError(s.t, err)
	s.State = ch.State
	for _, e := range ch.Events {
		s.events = append(s.events, e.Action)
	}
}

func (s *site) meeting(other *site) domain.Meeting {
	return domain.Meeting{Own: s.name, Card: domain.Card{Name: other.name, Founder: other.Founder, Silence: time.Minute, Now: other.now}, Address: "https://" + other.name}
}

func (s *site) question(to *site) domain.Message {
	q, err := s.Ask(s.facts(), to.name, false)
	require.NoError(s.t, err)
	return q
}

func (s *site) answer(q domain.Message) domain.Message {
	ch, a, err := s.Answer(s.facts(), q)
	s.store(ch, err)
	return a
}

func (s *site) exchange(other *site) { s.store(s.Learn(s.facts(), other.answer(s.question(other)))) }

func (s *site) comeBack() { s.store(s.ComeBack(s.facts(), s.State)) }

func (s *site) takeOver() {
	rows, err := s.Takeable(acme, "", false)
	require.NoError(s.t, err)
	s.store(s.TakeOver(s.facts(), domain.TakeOver{Rows: rows, By: "person:admin", Why: "power cut", DownSince: s.now}))
}

func (s *site) row() domain.Row { return s.Covering(acme) }

// joined returns east, which owns everything, and west.
func joined(t *testing.T) (east, west *site) {
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	east, west = &site{t: t, name: "east", now: now}, &site{t: t, name: "west", now: now}
	east.store(east.AddSite(east.facts(), east.meeting(west)))
	m := west.meeting(east)
	west.store(west.Join(west.facts(), m, east.answer(domain.Greeting(west.facts(), m))))
	west.store(west.Evicted(west.facts(), domain.Rest), nil)
	west.store(west.Emptied(west.facts(), domain.Rest), nil)
	west.exchange(east)
	return east, west
}

// pair is joined, with west as the standby for acme.
func pair(t *testing.T) (east, west *site) {
	east, west = joined(t)
	east.store(east.NameStandby(east.facts(), domain.Wanted{Pattern: acme, Site: "west"}))
	east.exchange(west)
	return east, west
}

func reason(t *testing.T, err error) domain.Reason {
	t.Helper()
	var refused *domain.RefusedError
	require.ErrorAs(t, err, &refused)
	return refused.Reason
}

// A link that loses only the answers must not use up generations.
func TestS5_ARepeatedQuestionRaisesOnce(t *testing.T) {
	east, west := pair(t)
	east.comeBack()
	q := east.question(west)
	first := west.answer(q)
	ch, again, err := west.Answer(west.facts(), q)
	require.NoError(t, err)
	require.False(t, ch.Changed)
	require.Equal(t, first, again)
	east.store(east.Learn(east.facts(), again))
	require.True(t, east.row().Serves("east"))
}

func TestS8_ATakeOverIsRefusedIfTheOwnerHasAskedMeanwhile(t *testing.T) {
	east, west := pair(t)
	rows, err := west.Takeable(acme, "", false)
	require.NoError(t, err)
	east.comeBack()
	east.exchange(west)
	_, err = west.TakeOver(west.facts(), domain.TakeOver{Rows: rows})
	require.Equal(t, domain.NotNow, reason(t, err))
}

func TestS10_ATakeoverClosesTheKeysOfEveryTenantThatItCovers(t *testing.T) {
	for pattern, closed := range map[domain.Pattern]bool{domain.Rest: true, acme: true, "acme/environment:*": false} {
		east, west := joined(t)
		east.store(east.NameStandby(east.facts(), domain.Wanted{Pattern: pattern, Site: "west"}))
		east.exchange(west)
		rows, err := west.Takeable(pattern, "", false)
		require.NoError(t, err)
		west.store(west.TakeOver(west.facts(), domain.TakeOver{Rows: rows}))
		require.Equal(t, closed, west.Covering(pattern).UnseenKeys, pattern)
	}
}

func TestS12_OfTwoOwnersWithOneGenerationTheLastNameStays(t *testing.T) {
	for _, eastRequest := range []bool{true, false} {
		east, west := pair(t)
		east.comeBack()
		east.takeOver()
		west.takeOver()
		require.Equal(t, east.row().Generation, west.row().Generation)
		if eastRequest {
			east.exchange(west)
		} else {
			west.exchange(east)
		}
		require.Equal(t, []string{"west", "west"}, []string{east.row().Site, west.row().Site})
		for range 2 {
			east.exchange(west)
		}
		for _, s := range []*site{east, west} {
			require.Len(t, slices.DeleteFunc(s.events, func(a domain.Action) bool { return a != domain.Tied }), 1, s.name)
		}
	}
}

func TestS13_AWrongClockUsesUpNoGenerationsOfAnotherSite(t *testing.T) {
	east, west := pair(t)
	west.now = west.now.AddDate(70, 0, 0)
	east.comeBack()
	east.exchange(west)
	soon, err := epoch.Raise(0, 0, east.now.Add(2*time.Hour))
	require.NoError(t, err)
	require.True(t, east.row().Serves("east"))
	require.Less(t, east.row().Generation, soon)

	right := west.now.AddDate(-70, 0, 0)
	east.now = west.now
	_, err = east.BeginHandover(east.facts(), domain.Wanted{Pattern: acme, Site: "west", Clock: right})
	require.Equal(t, domain.ClockAhead, reason(t, err))
	_, err = east.NameStandby(east.facts(), domain.Wanted{Pattern: "globex/*", Site: "west", Clock: right})
	require.Equal(t, domain.ClockAhead, reason(t, err))
}

func TestAMessageForAnotherSiteOrOfStrangersChangesNothing(t *testing.T) {
	east, west := pair(t)
	for want, change := range map[domain.Reason]func(*domain.Message){
		domain.UnknownSite: func(m *domain.Message) { m.To = "north" },
		domain.Strangers:   func(m *domain.Message) { m.Founder = "north" },
		domain.NotNow:      func(m *domain.Message) { m.Domains[1].Pattern = "acme/*:*" },
	} {
		q := east.question(west)
		change(&q)
		_, _, err := west.Answer(west.facts(), q)
		require.Equal(t, want, reason(t, err))
	}
}

func TestTheDomainsOfASiteAreLimited(t *testing.T) {
	east, _ := pair(t)
	name := func(i int) (domain.Change, error) {
		return east.NameStandby(east.facts(), domain.Wanted{Pattern: domain.OfTenant(fmt.Sprint("t", i)), Site: "west"})
	}
	for i := len(east.Rows); i < domain.MaxDomains; i++ {
		east.store(name(i))
	}
	_, err := name(0)
	require.Equal(t, domain.TooMany, reason(t, err))
}

// Stores and the restore marker keep this form. The files have every field: state.json those of the
// previous version, and history.json the later ones.
func TestAStoredStateIsReadWhole(t *testing.T) {
	for _, file := range []string{"testdata/state.json", "testdata/history.json"} {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		var s domain.State
		require.NoError(t, json.Unmarshal(text, &s))
		again, err := json.Marshal(s)
		require.NoError(t, err)
		require.JSONEq(t, string(text), string(again))
	}
}
