package domain_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// startAhead lets a site start once with a clock that is ten years ahead.
func (s *site) startAhead() {
	right := s.now
	s.now = right.AddDate(10, 0, 0)
	s.comeBack()
	s.now = right
}

func TestS13_ADomainMovesAgainAfterAStartWithAClockThatWasAhead(t *testing.T) {
	east, west := joined(t)
	east.startAhead()
	east.exchange(west)
	used := east.row().Generation
	require.True(t, east.row().Ahead(east.now))

	for _, clock := range []time.Time{{}, west.now.Add(2 * time.Hour)} {
		_, err := east.BeginHandover(east.facts(), domain.Wanted{Pattern: acme, Site: "west", Clock: clock})
		require.Equal(t, domain.ClockAhead, reason(t, err), "no second clock shows that this one is right")
	}
	east.handOver(west)
	require.Greater(t, west.row().Generation, used)
	require.Less(t, west.row().Generation, used+10)
	require.False(t, west.row().Ahead(west.now))
	west.handOver(east)
}

func TestS13_TheClockStillOrdersTakeoversOfADomainThatRunsAhead(t *testing.T) {
	east, west := joined(t)
	east.startAhead()
	east.store(east.NameStandby(east.facts(), domain.Wanted{Pattern: acme, Site: "west", Clock: west.now}))
	east.exchange(west)
	west.takeOver()
	east.now = east.now.Add(time.Hour)
	east.comeBack()
	east.takeOver()
	require.Greater(t, east.row().Generation, west.row().Generation)
}

func TestS13_AnAuthorityWhoseClockWasAheadCanAddASite(t *testing.T) {
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	ahead, err := epoch.Raise(0, 0, now.AddDate(10, 0, 0))
	require.NoError(t, err)
	add := func(own epoch.Generation, other domain.Card) error {
		other.Name = "west"
		_, err := domain.State{}.AddSite(domain.Facts{Now: now, Generation: own}, domain.Meeting{Own: "east", Card: other})
		return err
	}
	require.NoError(t, add(ahead, domain.Card{Now: now}))
	require.Equal(t, domain.ClockAhead, reason(t, add(ahead, domain.Card{Now: now.AddDate(1, 0, 0)})))
	require.Equal(t, domain.ClockAhead, reason(t, add(1, domain.Card{Now: now, Generation: ahead})))
}
