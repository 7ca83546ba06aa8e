package main

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func TestOnceExecutesNothingThatItsSiteRefuses(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	own, ran := domain.Claim{Site: "east", Standby: "west"}, filepath.Join(t.TempDir(), "ran")
	for _, c := range []struct {
		row  domain.Row
		code int
		says string
	}{
		{domain.Row{Claim: domain.Claim{Site: "west"}}, cli.ExitRefused, "belongs to site west"},
		{domain.Row{Claim: own, Handover: domain.Handover{To: "west"}}, cli.ExitWaitTimeout, "is being handed over to site west"},
		{domain.Row{Claim: domain.Claim{Site: "east", UnseenKeys: true}}, cli.ExitBlocked, "forgeyard domains open '*' --keys"},
		{domain.Row{Claim: own, Pause: domain.Pause{For: time.Minute}}, cli.ExitWaitTimeout, "site-waits: east has taken * over"},
	} {
		s.Authority.KeysIn(c.row)
		code, line := startOnce(t, s, "k", nil, "touch", ran).end()
		require.Equal(t, c.code, code, line)
		require.Contains(t, line, c.says)
		require.NoFileExists(t, ran)
	}
	waits := startOnce(t, s, "k", []string{"--wait", "1h"}, "touch", ran)
	require.Contains(t, waits.hear(waits.errs), "forgeyard: waiting up to 1h: site-waits: ")
	s.Authority.KeysIn(domain.Row{Claim: own})
	code, line := waits.end()
	require.Zero(t, code, line)
	require.FileExists(t, ran)
}
