package localapi_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func TestRelease_ReportsTheResultOverHTTP(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	for fields, want := range map[string]string{
		`"succeeded":true`:                "succeeded",
		`"result":"succeeded"`:            "succeeded",
		`"result":"failed","exit_code":3`: "failed (exit 3)",
	} {
		key := acquire(t, s, `{"scope":"acme/environment:prod"}`).HoldKey
		post(t, s, "/v1/release", `{"hold_key":"`+key+`",`+fields+`}`)
		released := <-s.Authority.Releases()
		require.Equal(t, want, released.Result.String(), fields)
	}
}

func TestRelease_WithACancelIsNoSuccess(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	const cancel = `"cancelled_at":["2026-01-01T00:00:00Z"]`
	for name, fields := range map[string]string{
		"flag":      `"succeeded":true,` + cancel,
		"both":      `"succeeded":true,"result":"succeeded",` + cancel,
		"ended_for": `"succeeded":true,"ended_for":"cancelled"`,
	} {
		t.Run(name, func(t *testing.T) {
			key := acquire(t, s, `{"scope":"acme/environment:`+name+`","ordinal":7}`).HoldKey

			post(t, s, "/v1/release", `{"hold_key":"`+key+`",`+fields+`}`)

			released := <-s.Authority.Releases()
			require.False(t, released.Succeeded)
			require.Equal(t, lease.JobResult{Interruption: lease.JobCancelled}, released.Result)
		})
	}
}

func TestRelease_AfterTheEndOfLeftoversIsASuccess(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	key := acquire(t, s, `{"scope":"acme/environment:prod","ordinal":7}`).HoldKey

	post(t, s, "/v1/release", `{"hold_key":"`+key+`","succeeded":true,"cancelled_at":["2026-01-01T00:00:00Z"],"ended_for":"left-behind"}`)

	require.True(t, (<-s.Authority.Releases()).Succeeded)
}

func TestRelease_RejectsAnInvalidResultAndKeepsTheHold(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	key := acquire(t, s, `{"scope":"acme/environment:prod"}`).HoldKey
	for fields, problem := range map[string]string{
		`"result":"ok"`:                      "must be succeeded, failed or empty",
		`"result":"failed","succeeded":true`: "must not be given together with succeeded",
		`"exit_code":3`:                      "needs the result failed",
	} {
		requireRefused(t, s, "/v1/release", `{"hold_key":"`+key+`",`+fields+`}`, http.StatusBadRequest, problem)
	}
	require.Empty(t, s.Authority.Releases())
}

func TestRelease_TakesTheExitCodeOfATimeoutForACancel(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	for code, want := range map[string]lease.Interruption{"124": lease.JobCancelled, "1": ""} {
		key := acquire(t, s, `{"scope":"acme/environment:exit-`+code+`"}`).HoldKey
		post(t, s, "/v1/release", `{"hold_key":"`+key+`","result":"failed","exit_code":`+code+`}`)
		released := <-s.Authority.Releases()
		require.Equal(t, want, released.Result.Interruption, code)
	}
}
