package domain_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// East has handed over to north, has answered it, and is restored from before. North tells it that
// nothing has changed, so the first response must not make north the owner afterwards.
func TestS6_ASiteWithoutAPartForgetsWhatItAskedWhenItAnswers(t *testing.T) {
	before := domain.Claim{Pattern: domain.Rest, Site: "east", Standby: "west", Generation: 3}
	north := domain.State{
		Site:    "north",
		Founder: "east",
		Peers:   []domain.Peer{{Name: "east"}, {Name: "west"}},
		Rows:    []domain.Row{{Claim: before, Nonce: "asked", Offered: true, Exit: domain.ExitDone}},
	}
	late := domain.Message{
		From:    "east",
		To:      "north",
		Founder: "east",
		Answers: true,
		Domains: []domain.Entry{
			{Pattern: domain.Rest, Site: "north", Standby: "east", Generation: 7, Nonce: "asked"},
		},
	}
	require.True(t, north.Gains("east", late.Domains[0]))

	answered, _, err := north.Answer(domain.Facts{Nonce: "next"}, domain.Message{
		From:    "east",
		To:      "north",
		Founder: "east",
		Domains: []domain.Entry{
			{Claim: before, Restored: true, Request: domain.New, Nonce: "restored"},
		},
	})
	require.NoError(t, err)
	learnt, err := answered.State.Learn(domain.Facts{Nonce: "last"}, late)
	require.NoError(t, err)
	require.False(t, learnt.State.Rows[0].Serves("north"))
}
