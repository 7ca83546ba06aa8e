//go:build linux

package run

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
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

// Without --wait a run asks again for a moment when the authority does not respond.
func TestARunWithoutWaitSaysThatItStillTries(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	p := &waitProgress{out: &out, clock: clock.System(), request: scopeRequest{scopes: []scope.Scope{parse(t, prod)}}, event: client.Event{Detail: "no connection"}}
	p.printReasonIfChanged()
	require.Equal(t, "forgeyard: still trying: "+prod+": no connection\n", out.String())
}

// TestARunThatWaitsForLongIsNeverSilentInALog: who reads a log sees that it goes on, and CI systems
// do not end the job.
func TestARunThatWaitsForLongIsNeverSilentInALog(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	busy := client.Event{Scope: parse(t, prod), Detail: "busy", Place: ownership.Place{Request: "R", Position: 3}}
	p := &waitProgress{out: &out, clock: clock.System(), request: scopeRequest{scopes: []scope.Scope{parse(t, prod)}, wait: time.Hour}, began: second(0), repeatAt: second(180), event: busy}
	p.printReasonIfChanged()
	for n := 1.0; n <= 380; n++ {
		if n == 30 {
			p.event.Place.Position = 1
		}
		p.printReasonIfChanged()
		p.reprintIfDue(second(n))
	}
	require.Equal(t, "forgeyard: waiting up to 1h: "+prod+": busy; number 3 in the queue, after 2 more\n"+
		"forgeyard: waited 30s of 1h: "+prod+": busy; next in the queue\n"+
		"forgeyard: waited 3m30s of 1h: "+prod+": busy; next in the queue\n", out.String())
}

func TestTheReasonOfAWaitStaysInItsLine(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	p := &waitProgress{out: &out, clock: clock.System(), request: scopeRequest{scopes: []scope.Scope{parse(t, prod)}}, event: client.Event{Detail: "frozen\n::error::stolen"}}
	p.printReasonIfChanged()
	require.Equal(t, "forgeyard: still trying: "+prod+`: frozen\n::error::stolen`+"\n", out.String())
}

// stoppedClock is a clock whose wall time does not advance.
type stoppedClock struct {
	clock.Clock
	now time.Time
}

func (c stoppedClock) Now() time.Time { return c.now }

func TestAWaitingRunSaysWhoHoldsTheScopeAndForHowLong(t *testing.T) {
	t.Parallel()
	holder := &lease.Summary{
		Scope:  parse(t, prod),
		Holder: lease.Holder{Kind: lease.HolderRun, ID: "7"},
		Node:   "node-b",
		Epoch:  4,
		Alive:  true,
		Since:  time.Date(2030, 1, 1, 9, 0, 0, 0, time.UTC),
		Origin: lease.Origin{Link: "https://ci.example.com/7", By: "dev-1"},
	}
	for usual, want := range map[time.Duration]string{0: "held for 3m", 5 * time.Minute: "held for 3m, usually 5m", time.Millisecond: "held for 3m, usually 1s"} {
		var out bytes.Buffer
		p := &waitProgress{out: &out, clock: stoppedClock{now: holder.Since.Add(3 * time.Minute)}, request: scopeRequest{wait: time.Hour}}
		p.handleEvent(client.Event{Successor: holder, Place: ownership.Place{Request: "R", Position: 1, Usual: usual}})
		require.Equal(t, "forgeyard: waiting up to 1h: "+prod+" is held by run:7 on node node-b with epoch 4 since 2030-01-01 09:00:00 UTC; its node is alive; "+
			"started by dev-1, https://ci.example.com/7; "+want+"; next in the queue\n", out.String())
	}
}

func TestWaitProgress_PrintsAnUnchangedCauseOnce(t *testing.T) {
	t.Parallel()
	refused := client.Event{Detail: "connection refused"}
	expired := client.Event{Detail: "certificate has expired"}
	busy := client.Event{Detail: "busy", Place: ownership.Place{Request: "R"}}
	frozen := client.Event{Detail: "frozen", Place: ownership.Place{Request: "R"}}
	for name, c := range map[string]struct {
		events []client.Event
		lines  int
	}{
		"two replicas fail in turns":      {[]client.Event{refused, expired, refused, expired}, 2},
		"a second outage":                 {[]client.Event{refused, busy, refused}, 3},
		"the queue after an outage":       {[]client.Event{busy, refused, busy}, 3},
		"an earlier cause in the queue":   {[]client.Event{busy, frozen, busy}, 3},
		"the same cause within the queue": {[]client.Event{busy, busy}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			var out bytes.Buffer
			p := &waitProgress{out: &out, clock: clock.System(), request: scopeRequest{scopes: []scope.Scope{parse(t, prod)}}}
			for _, p.event = range c.events {
				p.printReasonIfChanged()
			}
			require.Equal(t, c.lines, bytes.Count(out.Bytes(), []byte("\n")), out.String())
		})
	}
}

func TestWaitProgress_PrintsEachForecastOnce(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	p := &waitProgress{out: &out}
	for _, text := range []string{"", "The job starts.", "The job starts.", "", "The job fails."} {
		p.event.Place.Forecast = text
		p.printForecastIfChanged()
	}
	require.Equal(t, "forgeyard: forecast: The job starts.\nforgeyard: forecast: The job fails.\n", out.String())
}

func TestWaitProgress_DoesNotRoundAShortWaitToZero(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	p := &waitProgress{out: &out, clock: clock.System(), request: scopeRequest{wait: 300 * time.Millisecond}}
	p.printReasonIfChanged()
	require.Contains(t, out.String(), "waiting up to 300ms")
}

func TestDescribeKept_AgreesWithTheNumberOfScopes(t *testing.T) {
	t.Parallel()
	request := scopeRequest{scopes: []scope.Scope{parse(t, prod)}}
	require.Equal(t, prod+" is kept", request.describeKept())
	request.scopes = append(request.scopes, parse(t, "acme/environment:pay"))
	require.Equal(t, prod+" + acme/environment:pay are kept", request.describeKept())
}
