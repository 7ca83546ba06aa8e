package localapi_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// begun is what curl gets for an effect.
type begun struct {
	Effect struct {
		ID     string `json:"id"`
		State  string `json:"state"`
		Epoch  string `json:"epoch"`
		Reason string `json:"reason"`
	} `json:"effect"`
	Token string `json:"token"`
}

func readBegun(t *testing.T, code int, text string) begun {
	t.Helper()
	require.Equal(t, http.StatusOK, code, text)
	var b begun
	require.NoError(t, json.Unmarshal([]byte(text), &b))
	return b
}

// TestAnEffectWithCurl: begin, do it, finish.
func TestAnEffectWithCurl(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	held := acquire(t, s, fmt.Sprintf(`{"scope":"acme/environment:prod","pid":%d}`, os.Getpid()))
	request := func(rest string) string { return `{"hold_key":"` + held.HoldKey + `",` + rest + `}` }
	code, text := call(t, s, "/v1/effects/begin", request(`"provider":"git","operation":"push","key":"v1"`))
	b := readBegun(t, code, text)
	require.Equal(t, "started", b.Effect.State)
	require.Equal(t, held.Epoch, b.Effect.Epoch)
	require.Equal(t, effect.Token(b.Effect.ID, effect.TokenLength), b.Token)
	on, _ := s.Journal.Get(b.Effect.ID)
	require.Equal(t, effect.Started, on.State)

	code, text = call(t, s, "/v1/effects/finish", request(`"effect":"`+b.Effect.ID+`","outcome":"succeeded","reason":"exit code 0"`))
	require.Equal(t, "succeeded", readBegun(t, code, text).Effect.State)
	code, text = call(t, s, "/v1/effects/begin", request(`"provider":"git","operation":"push","key":"v1"`))
	require.Equal(t, b.Effect.ID, readBegun(t, code, text).Effect.ID)

	for rest, want := range map[string]string{
		`"provider":"git","operation":"a\u001b[31m"`:                         `must have 1 to 200 characters, none of them a control character`,
		`"operation":"push"`:                                                 `provider \"\": must have 1 to 200 characters`,
		`"provider":"git","operation":"push","retry_safety":"safe"`:          `retry_safety \"safe\": must be idempotent`,
		`"provider":"git","operation":"push","key":"v1","content":"another"`: `key-conflict: `,
		`"provider":"git","operation":"push","pid":999999999`:                `pid \"999999999\": no such process`,
	} {
		code, text := call(t, s, "/v1/effects/begin", request(rest))
		require.Equal(t, http.StatusBadRequest, code, text)
		require.Contains(t, text, want)
	}
	code, text = call(t, s, "/v1/effects/finish", request(`"effect":"01JF8Z6M000000000000000000","outcome":"succeeded"`))
	require.Equal(t, http.StatusNotFound, code, text)
}

// TestFC12_AnEffectEndsUnknownWithItsProcess, and its scope waits for somebody to
// look.
func TestFC12_AnEffectEndsUnknownWithItsProcess(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	held := acquire(t, s, fmt.Sprintf(`{"scope":"acme/environment:prod","pid":%d}`, os.Getpid()))
	worker := sleeper(t)
	code, text := call(t, s, "/v1/effects/begin", fmt.Sprintf(`{"hold_key":"%s","provider":"adb","operation":"install","pid":%d}`, held.HoldKey, worker.Process.Pid))
	b := readBegun(t, code, text)
	require.NoError(t, worker.Process.Kill())
	require.Error(t, worker.Wait())
	require.NoError(t, s.Journal.WaitSettled(t.Context(), held.Lease))
	e, _ := s.Journal.Get(b.Effect.ID)
	require.Equal(t, effect.Unknown, e.State)
	code, text = call(t, s, "/v1/release", `{"hold_key":"`+held.HoldKey+`"}`)
	require.Equal(t, http.StatusOK, code, text)
	r := released(t, s)
	require.Equal(t, lease.Released, r.Why)
	require.Equal(t, 1, r.Unknown)
}
