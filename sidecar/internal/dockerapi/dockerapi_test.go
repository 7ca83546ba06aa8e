package dockerapi_test

import (
	"context"
	"net"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/dockerapi"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func TestParseAttach(t *testing.T) {
	t.Parallel()
	const end = " HTTP/1.1\r\nHost: docker\r\n\r\n"
	container, exec := dockerapi.Process{ID: "c1"}, dockerapi.Process{ID: "e1", IsExec: true}
	for request, want := range map[string]dockerapi.Process{
		"POST /v1.41/containers/c1/attach?stderr=1&stdout=1&stream=1" + end:  container,
		"POST /containers/c1/attach?stderr=1&stream=1" + end:                 container,
		"POST /v5.0.0-dev/libpod/containers/c1/attach?stdout=true" + end:     container,
		"POST /v1.41/exec/e1/start HTTP/1.1\r\nUpgrade: tcp\r\n\r\n":         exec,
		"POST /v4.3.1/libpod/exec/e1/start" + end + `{"Detach":false,"h":0}`: exec,
		"POST /v1.41/exec/e1/start" + end + `{"Detach":true}`:                {},
		"POST /v1.41/containers/c1/attach?stdin=1&stdout=0&stream=1" + end:   {},
		"POST /v1.41/containers/c1/start" + end:                              {},
		"GET /v1.41/containers/c1/logs?follow=1&stdout=1" + end:              {},
		"POST /build" + end + "POST /containers/c1/attach?stdout=1" + end:    {},
		"POST /v1.41/containers/../images/c1/attach?stdout=1&stream=1" + end: {},
		"": {},
	} {
		got, isAttach := dockerapi.ParseAttach([]byte(request))
		require.Equal(t, want.ID != "", isAttach, request)
		if isAttach {
			require.Equal(t, want, got, request)
		}
	}
}

func setup(t *testing.T) (*sidecartest.Engine, *dockerapi.Client) {
	engine := sidecartest.StartEngine(t)
	engine.Create("c1")
	engine.Start("c1")
	client := dockerapi.NewClient(func(context.Context) (net.Conn, error) { return net.Dial("unix", engine.Path) })
	t.Cleanup(client.Close)
	return engine, client
}

func TestClient_KeepsItsConnection(t *testing.T) {
	t.Parallel()
	engine, client := setup(t)
	state, err := client.Inspect(t.Context(), dockerapi.Process{ID: "c1"})
	require.NoError(t, err)
	require.Equal(t, dockerapi.State{IsRunning: true, Start: "noon", ContainerID: "c1", ContainerName: "tool"}, state)
	require.NoError(t, os.Remove(engine.Path))

	state, err = client.Inspect(t.Context(), dockerapi.Process{ID: "other"})
	require.NoError(t, err)
	require.True(t, state.IsGone)
	require.NoError(t, client.Kill(t.Context(), "c1"))
	require.False(t, engine.IsRunning("c1"))
}

func TestKill_FailsWhileTheContainerRuns(t *testing.T) {
	t.Parallel()
	engine, client := setup(t)
	engine.IgnoreKills()
	require.ErrorIs(t, client.Kill(t.Context(), "c1"), dockerapi.ErrStillRunning)
	require.NoError(t, client.Kill(t.Context(), "removed"))
}
