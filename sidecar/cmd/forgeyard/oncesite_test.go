package main

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// siteRejection returns what the rules of the site east respond to a new key in this domain.
func siteRejection(t *testing.T, row domain.Row) *idempotency.Answer {
	t.Helper()
	row.Pattern = domain.Rest
	now := time.Now()
	facts := lease.Facts{Now: now, Pause: lease.NoPause(), Domains: domain.State{Site: "east", Rows: []domain.Row{row}}.Index()}
	sessions := map[string]lease.Session{"S": {ID: "S", TTL: time.Hour, ExpiresAt: now.Add(time.Hour)}}
	caller := idempotency.Caller{Session: "S", Name: published("k"), Digest: idempotency.Request{}.Digest()}
	_, response := idempotency.Begin(facts, idempotency.DefaultPolicy(), idempotency.Case{Sessions: sessions}, idempotency.BeginRequest{Caller: caller, Attempt: "A"})
	require.Equal(t, idempotency.Rejected, response.Code)
	return &response
}

func TestOnceExecutesNothingThatItsSiteRefuses(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	own, ran := domain.Claim{Site: "east", Standby: "west"}, filepath.Join(t.TempDir(), "ran")
	for _, c := range []struct {
		row  domain.Row
		code int
		says string
	}{
		{domain.Row{Site: "west"}, cli.ExitRefused, "belongs to site west"},
		{domain.Row{Claim: own, Handover: domain.Handover{To: "west"}}, cli.ExitWaitTimeout, "is being handed over to site west"},
		{domain.Row{Site: "east", UnseenKeys: true}, cli.ExitBlocked, "forgeyard domains open '*' --keys"},
		{domain.Row{Claim: own, Pause: domain.Pause{For: time.Minute}}, cli.ExitWaitTimeout, "site-waits: east has taken * over"},
	} {
		s.Authority.RejectKeys(siteRejection(t, c.row))
		code, line := startOnce(t, s, "k", nil, "touch", ran).end()
		require.Equal(t, c.code, code, line)
		require.Contains(t, line, c.says)
		require.NoFileExists(t, ran)
	}
	waits := startOnce(t, s, "k", []string{"--wait", "1h"}, "touch", ran)
	require.Contains(t, waits.hear(waits.errs), "forgeyard: waiting up to 1h: site-waits: ")
	s.Authority.RejectKeys(nil)
	code, line := waits.end()
	require.Zero(t, code, line)
	require.FileExists(t, ran)
}
