//go:build linux

package run

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const prod = "acme/environment:prod"

func parse(t *testing.T, text string) scope.Scope {
	t.Helper()
	s, err := scope.Parse(text)
	require.NoError(t, err)
	return s
}

func second(seconds float64) boottime.Instant {
	return boottime.Instant(0).Add(time.Hour + time.Duration(seconds*float64(time.Second)))
}

// Without --wait a run asks again for a moment when the authority does not answer.
func TestARunWithoutWaitSaysThatItStillTries(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	p := &progress{out: &out, ask: ask{scopes: []scope.Scope{parse(t, prod)}}, event: client.Event{Detail: "no connection"}}
	p.tell()
	require.Equal(t, "forgeyard: still trying: "+prod+": no connection\n", out.String())
}

// TestARunThatWaitsForLongIsNeverSilentInALog: who reads a log sees that it goes on, and CI systems
// do not end the job.
func TestARunThatWaitsForLongIsNeverSilentInALog(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	busy := client.Event{Scope: parse(t, prod), Detail: "busy", Place: ownership.Place{Request: "R", Position: 3}}
	p := &progress{out: &out, ask: ask{scopes: []scope.Scope{parse(t, prod)}, wait: time.Hour}, began: second(0), repeatAt: second(180), event: busy}
	p.tell()
	for n := 1.0; n <= 380; n++ {
		if n == 30 {
			p.event.Place.Position = 1
		}
		p.tell()
		p.repeat(second(n))
	}
	require.Equal(t, "forgeyard: waiting up to 1h: "+prod+": busy; number 3 in the queue, after 2 more\n"+
		"forgeyard: waited 30s of 1h: "+prod+": busy; next in the queue\n"+
		"forgeyard: waited 3m30s of 1h: "+prod+": busy; next in the queue\n", out.String())
}

func TestTheReasonOfAWaitStaysInItsLine(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	p := &progress{out: &out, ask: ask{scopes: []scope.Scope{parse(t, prod)}}, event: client.Event{Detail: "frozen\n::error::stolen"}}
	p.tell()
	require.Equal(t, "forgeyard: still trying: "+prod+`: frozen\n::error::stolen`+"\n", out.String())
}
