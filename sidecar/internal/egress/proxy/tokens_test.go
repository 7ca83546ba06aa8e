package proxy_test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/guardtest"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// addInnerRun starts a run inside that of b. It is no member of the job of another inner run.
func (b *bench) addInnerRun(name, lease string, grant ownership.Grant) ownership.Key {
	sc, err := scope.Parse("acme/" + name)
	require.NoError(b.t, err)
	inner := b.hold
	inner.Term.Key = ownership.NewKey()
	inner.Term.Scope = sc
	inner.Term.Lease = lease
	inner.Term.Epoch = 7
	inner.Term.Grant = grant
	inner.Job = &node.JobLeases{Held: []ownership.Key{inner.Term.Key, b.hold.Term.Key}}
	held := []ownership.Key{b.hold.Term.Key}
	if b.hold.Job != nil {
		held = slices.Clone(b.hold.Job.Held)
	}
	b.hold.Job = &node.JobLeases{Held: append(held, inner.Term.Key)}
	b.gate.Publish(b.hold, inner)
	return inner.Term.Key
}

func TestTokens_AWriteCarriesEachOfItsJob(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{
		scopes: newProviderFor(t, "acme/environment:*", nil)[0].Scopes,
		signer: func(t ownership.Term) (string, time.Duration, error) { return "signed-" + t.Lease, time.Hour, nil },
	})
	send := func(method, connection string) http.Header {
		resp, text := b.sendRequest(method, "/a", "", "Fencing-Further", "forged", "Fencing_Further", "forged", "Connection", connection)
		require.Equal(t, http.StatusOK, resp.StatusCode, text)
		got := (<-up.got).header
		require.NotContains(t, fmt.Sprint(got), "forged")
		return got
	}
	require.NotContains(t, send("PUT", "keep-alive"), guard.HeaderFurther)

	b.addInnerRun("environment:a", "L2", ownership.Grant{Fence: ownership.FenceToken})
	b.addInnerRun("environment:a", "L2", ownership.Grant{Fence: ownership.FenceToken})
	b.addInnerRun("environment:shared", "L3", ownership.Grant{Fence: ownership.FenceNone})
	b.addInnerRun("custom:elsewhere", "L4", ownership.Grant{Fence: ownership.FenceToken})
	b.addInnerRun("environment:pool", "L5", ownership.Grant{Fence: ownership.FenceSlot, Slots: "2,5"})
	const ofA, ofPool = "acme/environment:a;7;L2;;signed-L2", "acme/environment:pool;7;L5;2,5;signed-L5"
	got := send("PUT", guard.HeaderFurther)
	require.Equal(t, "42", got.Get(guard.HeaderToken))
	require.Equal(t, []string{ofA + " " + ofPool}, got.Values(guard.HeaderFurther))
	require.NotContains(t, send("GET", "keep-alive"), guard.HeaderFurther)

	b.publishHold(func(t *ownership.Term) { t.Grant.Fence = ownership.FenceNone })
	got = send("PUT", "keep-alive")
	require.Equal(t, "acme/environment:a", got.Get(guard.HeaderScope), "a lease with a fence comes first")
	require.Equal(t, "signed-L2", got.Get(guard.HeaderSignature))
	require.Equal(t, ofPool, got.Get(guard.HeaderFurther))
}

// A guard would ignore the unsigned token.
func TestTokens_NothingIsSentWithoutTheSignatureOfAFurtherOne(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{signer: func(t ownership.Term) (string, time.Duration, error) {
		if t.Lease == "L2" {
			return "", 0, errors.New("the lease has ended")
		}
		return "signed", time.Hour, nil
	}})
	b.addLease()
	resp, text := b.sendRequest("PUT", "/a", "plan")
	b.requireRefusal(resp, text, "uncertain")
	up.requireNoRequest(t)
}

func TestTokens_TheJobIsWarnedBeforeAnyIsLeftOut(t *testing.T) {
	t.Parallel()
	authority := guardtest.NewAuthority(t)
	sign := func(t ownership.Term) (string, time.Duration, error) {
		return authority.SignToken([]guard.Key{{Scope: t.Scope}}, guard.Mark{Epoch: t.Epoch, Lease: t.Lease}), time.Hour, nil
	}
	for _, signer := range []signerFunc{nil, sign} {
		up := startRecorder(t, nil)
		b := setup(t, up.addr, options{signer: signer})
		for n := 1; n <= 25; n++ {
			name := fmt.Sprint("custom:", strings.Repeat("x", 180), n)
			key := b.addInnerRun(name, fmt.Sprint("inner", n), ownership.Grant{Fence: ownership.FenceToken})
			warning := b.proxy.TokenWarning([]ownership.Key{key})
			if n <= 3 {
				require.Empty(t, warning)
			}
			resp, text := b.sendRequest("PUT", "/a", "plan")
			require.Equal(t, http.StatusOK, resp.StatusCode, text)
			tokens, err := guard.ReadTokens((<-up.got).header)
			require.NoError(t, err)
			if len(tokens) != 1+n {
				require.Len(t, tokens, 1)
				require.Contains(t, warning, "Set `scopes`")
			}
		}
		require.Equal(t, 1, b.logs.FilterMessageSnippet("Set `scopes`").Len())
	}
}
