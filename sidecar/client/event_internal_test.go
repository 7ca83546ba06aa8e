package client

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFC27_TheEndOfTheOwnTimeIsNoSilence(t *testing.T) {
	t.Parallel()
	e := Event{UncertainAt: 10, Deadline: 5, EndsWhy: "reserved for release 42"}
	require.Equal(t, "it has reached its end time: reserved for release 42", e.describeExpiry(5))
	e.UncertainAt = 3
	require.Equal(t, "the hard deadline passed without a confirmation", e.describeExpiry(5))
}
