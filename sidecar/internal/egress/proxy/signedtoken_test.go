package proxy_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// signerFunc is the authority that a test plays.
type signerFunc func(ownership.Term) (string, time.Duration, error)

func (f signerFunc) SignToken(_ context.Context, t ownership.Term) (string, time.Duration, error) {
	return f(t)
}

func TestAProviderThatAsksForItGetsTheSignedTokenOfTheHold(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	var asked atomic.Int64
	b := setup(t, up.addr, options{signer: func(term ownership.Term) (string, time.Duration, error) {
		asked.Add(1)
		return "signed for " + term.Lease, time.Hour, nil
	}})
	for range 3 {
		resp, text := b.sendRequest("PUT", "/plans/prod", "plan 1", "Fencing-Signature", "forged")
		require.Equal(t, 200, resp.StatusCode, text)
		require.Equal(t, []string{"signed for L1"}, (<-up.got).header.Values("Fencing-Signature"))
	}
	require.EqualValues(t, 1, asked.Load(), "one question for a lease, not for each call")
	b.publishHold(func(t *ownership.Term) { t.Grant.Fence = ownership.FenceNone })
	resp, _ := b.sendRequest("PUT", "/plans/prod", "plan 1")
	require.Equal(t, 200, resp.StatusCode)
	require.Empty(t, (<-up.got).header.Values("Fencing-Signature"), "there is no token to sign")
}

func TestWithoutTheSignedTokenNothingIsSent(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{signer: func(ownership.Term) (string, time.Duration, error) { return "", 0, errors.New("no key") }})
	resp, text := b.sendRequest("PUT", "/plans/prod", "plan 1")
	b.requireRefusal(resp, text, "uncertain")
	require.Equal(t, 423, resp.StatusCode)
	up.requireNoRequest(t)
}
