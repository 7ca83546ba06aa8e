package localapi_test

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// acquireAndLose returns the key of a hold on prod and on a migration, after one of them was lost.
func acquireAndLose(t *testing.T, s *sidecartest.Sidecar, lost string) string {
	t.Helper()
	held := acquire(t, s, `{"scope": "acme/environment:prod", "more": [{"scope": "acme/migration:shop"}]}`)
	key, err := ownership.ParseKey(held.HoldKey)
	require.NoError(t, err)
	notices, err := s.Keeper.Watch(t.Context(), key)
	require.NoError(t, err)
	s.Authority.ForceRelease(parse(t, lost), "sre01", "it hangs")
	for n := range notices {
		if n.State == ownership.Lost || n.More[0].State == ownership.Lost {
			break
		}
	}
	return held.HoldKey
}

func TestRelease_OverHTTPFailsForALostScope(t *testing.T) {
	t.Parallel()
	for _, lost := range []string{"acme/environment:prod", "acme/migration:shop"} {
		t.Run(lost, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, slow())
			status, text := call(t, s, "/v1/release", `{"hold_key": "`+acquireAndLose(t, s, lost)+`"}`)
			require.Equal(t, http.StatusNotFound, status, text)
			var problem struct {
				Message string
				Details []struct {
					event
					More []event
				}
			}
			require.NoError(t, json.Unmarshal([]byte(text), &problem))
			require.Contains(t, problem.Message, lost+" was lost before its release: revoked")
			last := problem.Details[0]
			require.ElementsMatch(t, []string{"revoked", "released"}, []string{last.Reason, last.More[0].Reason})
		})
	}
}

func TestRelease_OverHTTPFailsForAHoldThatIsStillEndingWithoutARelease(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	held := acquire(t, s, `{"scope": "acme/environment:prod"}`)
	key, err := ownership.ParseKey(held.HoldKey)
	require.NoError(t, err)
	s.Authority.SetSilent(true)
	s.Keeper.Abandon(key)
	release := `{"hold_key": "` + held.HoldKey + `", "no_wait": true}`
	requireRefused(t, s, "/v1/release", release, http.StatusNotFound, "was lost before its release: caller-gone")
}

func TestRelease_OverGRPCReturnsTheLossAsAnEvent(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	key := acquireAndLose(t, s, "acme/environment:prod")
	c, err := client.Dial(s.Socket)
	require.NoError(t, err)
	defer c.Close()
	last, err := c.API().Release(t.Context(), &pb.LocalReleaseRequest{HoldKey: key})
	require.NoError(t, err)
	require.Equal(t, "lost", last.GetState())
}
