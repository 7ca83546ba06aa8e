package lookup_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/dns/dnsmessage"

	"github.com/forgeyard/concurrency/shared/transport/lookup"
	"github.com/forgeyard/concurrency/shared/transport/lookup/lookuptest"
)

func TestIsNotFound_TellsAnAnswerFromSilence(t *testing.T) {
	names := lookuptest.Start(t)
	_, err := lookup.Addresses(t.Context(), "ip6", "db.example")
	require.True(t, lookup.IsNotFound(err), err)

	names.TimeOutFor(dnsmessage.TypeA)
	_, err = lookup.Addresses(t.Context(), "ip", "db.example")
	require.False(t, lookup.IsNotFound(err), err)
	require.True(t, lookup.IsTimeout(err), err)
}

func TestStrictAddresses_ReturnsNoPartOfAnAnswer(t *testing.T) {
	lookuptest.Start(t).TimeOutFor(dnsmessage.TypeAAAA)
	addresses, err := lookup.Addresses(t.Context(), "ip", "db.example")
	require.NoError(t, err)
	require.Len(t, addresses, 1)
	_, err = lookup.StrictAddresses(t.Context(), "ip", "db.example")
	require.True(t, lookup.IsTimeout(err), err)
}
