package scenario_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/e2e/cluster"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/signed"
	"github.com/forgeyard/concurrency/shared/guard/tfstate"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// publishedKeys reads the keys of an authority, as any service does.
func publishedKeys(authority, caFile string) (signed.Keys, error) {
	pool, err := identity.LoadPool(caFile)
	if err != nil {
		return signed.Keys{}, err
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: identity.ClientTLS(nil, pool, "")}}
	resp, err := client.Get("https://" + authority + "/v1/fencing-keys")
	if err != nil {
		return signed.Keys{}, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return signed.Keys{}, err
	}
	return signed.ParseKeys(text)
}

// TestI3_AStateBackendBelievesTheAuthorityAlone: what a holder writes through his
// sidecar is signed on the way; whoever goes around it gets in with no token.
func TestI3_AStateBackendBelievesTheAuthorityAlone(t *testing.T) {
	t.Parallel()
	b := startBench(t, "sqlite")
	keys, err := publishedKeys(b.Authority.OperatorAPI, b.Authority.CA)
	require.NoError(t, err)
	trusted := signed.Verifier{Keys: func() signed.Keys { return keys }, Clock: clock.System()}
	states, err := tfstate.Open(filepath.Join(t.TempDir(), "states.db"), nil, trusted.Check)
	require.NoError(t, err)
	t.Cleanup(func() { states.Close() })
	backend := httptest.NewServer(states)
	t.Cleanup(backend.Close)
	s := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession(), Providers: []cluster.Provider{{Name: "states", URL: backend.URL, FencingSignature: true}}})
	const path = "/acme/infra-env:prod"
	hold, err := s.Local().Acquire(timeoutContext(t, time.Minute), &pb.HoldRequest{
		Scope:  path[1:],
		Holder: &pb.Holder{Kind: "infrastructure-apply", Id: "plan-7"},
		Wait:   durationpb.New(30 * time.Second),
		Pid:    int32(os.Getpid()),
	})
	require.NoError(t, err)
	send := func(method, base, body string, header http.Header) (int, string) {
		r, err := http.NewRequestWithContext(t.Context(), method, base+path, strings.NewReader(body))
		require.NoError(t, err)
		r.Header = header
		resp, err := http.DefaultClient.Do(r)
		require.NoError(t, err)
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		return resp.StatusCode, string(text)
	}
	for _, step := range [][2]string{{"LOCK", `{"ID": "run"}`}, {"UNLOCK", `{"ID": "run"}`}, {"POST", `{"serial": 1}`}} {
		status, text := send(step[0], hold.GetBaseUrls()["states"], step[1], http.Header{})
		require.Equal(t, http.StatusOK, status, "%s: %s", step[0], text)
	}
	around := http.Header{guard.HeaderToken: {"9223372036854775807"}, guard.HeaderScope: {path[1:]}, guard.HeaderLease: {"forged"}}
	status, text := send("POST", backend.URL, `{"serial": 2}`, around)
	require.Equal(t, http.StatusForbidden, status)
	require.Contains(t, text, "no signed token")
	status, text = send("GET", backend.URL, "", http.Header{})
	require.Equal(t, http.StatusOK, status)
	require.Equal(t, `{"serial": 1}`, text)
}
