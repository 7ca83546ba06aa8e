package domain_test

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/forgeyard/concurrency/shared/rules/domain"
)

func (s *site) handOver(to *site) {
	s.store(s.BeginHandover(s.facts(), domain.Wanted{Pattern: acme, Site: to.name, Clock: to.now, By: "person:admin", Why: "move"}))
	for range 3 {
		s.store(s.ContinueHandover(s.facts(), acme, true))
		s.exchange(to)
	}
	to.exchange(s)
	require.True(s.t, to.row().Serves(to.name))
}

func (s *site) grants() bool { return s.row().Site == s.name && s.Waits(s.row()) == "" }

func (s *site) countEvents(a domain.Action) int {
	return len(slices.DeleteFunc(slices.Clone(s.events), func(e domain.Action) bool { return e != a }))
}

// putBack starts east from a snapshot that was made before west got acme.
func putBack(t *testing.T, later time.Duration) (east, west *site) {
	east, west = joined(t)
	snapshot := east.State
	east.handOver(west)
	east.State = snapshot
	east.now = east.now.Add(later)
	west.now = west.now.Add(later)
	east.comeBack()
	return east, west
}

// dropHistories returns a message as a previous version sends or reads it.
func dropHistories(m domain.Message) domain.Message {
	m.History = nil
	m.Heard = nil
	m.Domains = slices.Clone(m.Domains)
	for i := range m.Domains {
		m.Domains[i].Last.Generation = 0
	}
	return m
}

func TestS14_ASnapshotFromBeforeAHandoverTakesNothingBack(t *testing.T) {
	for _, later := range []time.Duration{time.Minute, 24 * time.Hour} {
		east, west := putBack(t, later)
		require.False(t, east.grants(), "before the response")
		for range 3 {
			east.exchange(west)
			west.exchange(east)
		}
		require.True(t, west.grants())
		require.False(t, east.row().Serves("east"))
		require.True(t, east.Lacks(east.State, false))

		east.comeBack()
		for range 3 {
			east.exchange(west)
			west.exchange(east)
		}
		require.Equal(t, "west", east.row().Site)
		require.True(t, west.grants())
		require.True(t, east.Covering(domain.Rest).Serves("east"))
		require.Equal(t, 1, east.countEvents(domain.PutBack))
	}
}

func TestS14_NoRestartAndNoLostResponseHidesASnapshot(t *testing.T) {
	east, west := putBack(t, time.Hour)
	for range domain.MaxStarts - 2 {
		east.comeBack()
		west.answer(east.question(west))
	}
	heard, _ := west.Peer("east")
	require.Greater(t, east.Serial, heard.Heard.Serial())
	east.exchange(west)
	require.Equal(t, 1, east.countEvents(domain.PutBack))
}

func TestS14_TheDomainsOfAMessageFromASnapshotDoNotCount(t *testing.T) {
	east, west := putBack(t, time.Hour)
	east.store(east.NameStandby(east.facts(), domain.Wanted{Pattern: "globex/*", Site: "west"}))
	q := east.question(west)
	require.Equal(t, domain.WasRestored, reason(t, west.CheckHistories(q)))
	ch, _, err := west.Answer(west.facts(), q)
	require.NoError(t, err)
	require.False(t, ch.Changed)
}

func TestS14_AMessageFromBeforeTheStartEndsNoWait(t *testing.T) {
	east, west := joined(t)
	old := west.answer(east.question(west))
	east.comeBack()
	east.store(east.Learn(east.facts(), old))
	require.False(t, east.grants())
	east.exchange(west)
	require.True(t, east.grants())

	east.comeBack()
	east.store(east.StopWaiting(east.facts()), nil)
	require.True(t, east.grants())
}

func TestS14_AResponseOfThePreviousVersionEndsTheWait(t *testing.T) {
	east, west := joined(t)
	east.comeBack()
	east.store(east.Learn(east.facts(), dropHistories(west.answer(dropHistories(east.question(west))))))
	require.True(t, east.grants())
}

func TestS14_PollsWriteNothing(t *testing.T) {
	east, west := pair(t)
	east.store(east.Checkpoint(east.facts()), nil)
	east.exchange(west)
	serials := []uint64{east.Serial, west.Serial}
	west.exchange(east)
	east.exchange(west)
	require.Equal(t, serials, []uint64{east.Serial, west.Serial})
}

func TestS14_ASiteThatIsBuiltAnewHasNoSecondDataLoss(t *testing.T) {
	east, west := pair(t)
	for range domain.MaxStarts + 1 {
		west.comeBack()
	}
	west.exchange(east)
	old := west.question(east)
	west.store(west.Checkpoint(west.facts()), nil)
	unheard := west.question(east)
	west.State = domain.State{}
	m := west.meeting(east)
	west.store(west.Join(west.facts(), m, east.answer(domain.Greeting(west.facts(), m))))
	east.answer(unheard)
	for range 2 {
		west.exchange(east)
		east.answer(old)
	}
	require.Zero(t, west.countEvents(domain.PutBack))
}

// Sites restart, are restored with and without their marker, and have a replica of the previous
// version, while any message that was ever sent may arrive.
func TestS14_NoMessageCausesAFalseDataLoss(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		east, west := pair(t)
		mixed := rapid.Bool().Draw(r, "previous version")
		backup, sent := east.State, []domain.Message{east.question(west)}
		deliver := func(m domain.Message) {
			to := map[string]*site{"east": east, "west": west}[m.To]
			if m.Answers {
				to.store(to.Learn(to.facts(), m))
			} else {
				sent = append(sent, to.answer(m))
			}
		}
		restore := func(marker domain.State) {
			east.dataLossAt = east.dataLossAt.Add(time.Second)
			east.store(backup.ComeBack(east.facts(), marker))
			backup = east.State
		}
		r.Repeat(map[string]func(*rapid.T){
			"restarts": func(r *rapid.T) {
				for range rapid.SampledFrom([]int{1, 1, 1, 3}).Draw(r, "times") {
					east.comeBack()
				}
			},
			"checkpoint": func(*rapid.T) { east.store(east.Checkpoint(east.facts()), nil) },
			"east asks":  func(*rapid.T) { sent = append(sent, east.question(west)); deliver(sent[len(sent)-1]) },
			"west asks":  func(*rapid.T) { sent = append(sent, west.question(east)); deliver(sent[len(sent)-1]) },
			"arrives":    func(r *rapid.T) { deliver(sent[rapid.IntRange(0, len(sent)-1).Draw(r, "message")]) },
			"backup":     func(*rapid.T) { backup = east.State },
			"restore":    func(*rapid.T) { restore(east.State) },
			"forget": func(*rapid.T) {
				if mixed {
					east.History, east.Serial = nil, east.Serial+1
				} else {
					restore(domain.State{})
				}
			},
			"": func(r *rapid.T) { require.Zero(r, east.countEvents(domain.PutBack)+west.countEvents(domain.PutBack)) },
		})
	})
}

func TestS14_TheHistoryIsBounded(t *testing.T) {
	east, west := pair(t)
	old := west.question(east)
	for range 3 * domain.MaxStarts {
		east.comeBack()
	}
	require.Len(t, east.History, domain.MaxStarts)
	east.answer(old)
	east.exchange(west)
	require.True(t, east.grants())
	text, err := json.Marshal(west.question(east).Heard)
	require.NoError(t, err)
	require.Less(t, len(text), 8<<10)
}

// Neither site compares histories, so east never notices, and has granted with its generation.
func TestS15_AnOwnerOutbidsAClaimFromBeforeTheLastMove(t *testing.T) {
	for _, restarted := range []bool{false, true} {
		east, west := putBack(t, 24*time.Hour)
		used := east.row().Generation
		if restarted {
			west.comeBack()
		}
		for range 3 {
			west.store(west.Learn(west.facts(), dropHistories(east.answer(dropHistories(west.question(east))))))
			require.Equal(t, "west", west.row().Site)
			east.store(east.Evicted(east.facts(), acme), nil)
			east.store(east.Emptied(east.facts(), acme), nil)
		}
		require.True(t, west.row().Serves("west"))
		require.Greater(t, west.row().Generation, used)
		require.Equal(t, "west", east.row().Site)
		require.Equal(t, 1, west.countEvents(domain.Defended))
	}
}

func TestS15_AnOwnerYieldsToATakeoverOfThePreviousVersion(t *testing.T) {
	east, west := joined(t)
	east.handOver(west)
	east.takeOver()
	west.answer(dropHistories(east.question(west)))
	require.Equal(t, "east", west.row().Site)
}

func TestS15_OfTwoMovesTheLaterOneCounts(t *testing.T) {
	west, east := joined(t)
	west.handOver(east)
	east.store(east.Dismiss(east.facts(), acme, "person:admin", "alone"))
	east.exchange(west)
	snapshot := east.State
	east.handOver(west)
	east.State, east.now = snapshot, east.now.Add(24*time.Hour)
	east.comeBack()
	q := east.question(west)
	q.History = nil
	west.answer(q)
	require.True(t, west.row().Serves(west.name))
	require.Greater(t, west.row().Generation, east.row().Generation)
}

// East cannot reach north, which may have heard of holders that east has forgotten.
func TestS14_NoDomainIsGivenAwayBeforeEverySiteHasResponded(t *testing.T) {
	east, west := pair(t)
	east.store(east.AddSite(east.facts(), east.meeting(&site{name: "north", now: east.now})))
	east.store(east.BeginHandover(east.facts(), domain.Wanted{Pattern: acme, Site: "west"}))
	handOver := func() {
		for range 2 {
			east.store(east.ContinueHandover(east.facts(), acme, true))
			east.exchange(west)
		}
		west.exchange(east)
	}
	east.comeBack()
	east.exchange(west)
	handOver()
	require.Equal(t, "east", east.row().Site)
	east.store(east.StopWaiting(east.facts()), nil)
	handOver()
	require.True(t, west.row().Serves("west"))

	east.comeBack()
	west.comeBack()
	west.exchange(east)
	require.False(t, west.row().Serves("west"))
	east.store(east.StopWaiting(east.facts()), nil)
	west.exchange(east)
	require.True(t, west.row().Serves("west"))
}

func TestS15_AnOutdatedClaimWithTheSameGenerationIsOutbidToo(t *testing.T) {
	east, west := joined(t)
	snapshot := east.State
	east.handOver(west)
	east.State = snapshot
	for east.row().Generation < west.row().Generation {
		east.comeBack()
	}
	used := east.row().Generation
	for range 2 {
		west.store(west.Learn(west.facts(), dropHistories(east.answer(dropHistories(west.question(east))))))
	}
	require.Greater(t, west.row().Generation, used)
	require.Equal(t, "west", east.row().Site)
}

func TestS14_ALateMessageHidesNoSnapshot(t *testing.T) {
	east, west := joined(t)
	snapshot, old := east.State, east.question(west)
	east.handOver(west)
	west.answer(old)
	east.State = snapshot
	east.comeBack()
	east.exchange(west)
	require.Equal(t, 1, east.countEvents(domain.PutBack))
}

func TestS14_ARestoreWithItsMarkerIsNoSnapshot(t *testing.T) {
	east, west := joined(t)
	backup := east.State
	east.handOver(west)
	east.store(backup.ComeBack(east.facts(), east.State))
	east.exchange(west)
	require.Zero(t, east.countEvents(domain.PutBack))
}

// East has never heard that west took the domain over and handed it back, and goes on by a takeover of its own.
func TestS15_AnOwnerIsLaterThanEveryMoveOfTheSiteThatConfirmsIt(t *testing.T) {
	east, west := pair(t)
	east.comeBack()
	east.takeOver()
	west.now = west.now.Add(30 * time.Minute)
	west.takeOver()
	west.store(west.EndPause(west.facts(), acme, west.row().Pause), nil)
	west.store(west.Open(west.facts(), domain.Opening{Pattern: acme, Scopes: true, Keys: true}))
	outdated := west.question(east)
	west.store(west.BeginHandover(west.facts(), domain.Wanted{Pattern: acme, Site: "east"}))
	for range 2 {
		west.store(west.ContinueHandover(west.facts(), acme, true))
	}
	for range 2 {
		east.exchange(west)
	}
	require.True(t, east.row().Serves("east"))

	outdated.Domains[1].Generation += 100 // by the clock, after a snapshot
	east.answer(outdated)
	require.True(t, east.row().Serves("east"))
}
