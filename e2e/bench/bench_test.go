package main

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func measureBriefly(t *testing.T, w *work, callers int) (result, error) {
	noProfile := func() (func() error, error) { return func() error { return nil }, nil }
	return w.measure(t.Context(), callers, time.Millisecond, noProfile)
}

func TestATurnFailsIfALockDoesNotExclude(t *testing.T) {
	var mu sync.Mutex
	var tokens atomic.Uint64
	unlock := func(context.Context) error { mu.Unlock(); return nil }
	turn := func(lock acquire) error {
		_, err := measureBriefly(t, lockWork(row{kind: queue, callers: 4}, lock), 4)
		return err
	}
	require.NoError(t, turn(func(context.Context, int) (uint64, func(context.Context) error, error) {
		mu.Lock()
		return tokens.Add(1), unlock, nil
	}))
	require.ErrorIs(t, turn(func(context.Context, int) (uint64, func(context.Context) error, error) {
		return 7, func(context.Context) error { return nil }, nil
	}), errTwoHolders, "a token came twice")

	var w lockObserver
	_, err := w.recordAcquire(1, time.Now())
	require.NoError(t, err)
	_, err = w.recordAcquire(2, time.Now())
	require.ErrorIs(t, err, errTwoHolders, "the first holder has not left")
}

func TestATurnFailsAtAnError(t *testing.T) {
	refused := errors.New("refused")
	_, err := measureBriefly(t, lockWork(row{kind: pairs, callers: 1}, func(context.Context, int) (uint64, func(context.Context) error, error) {
		return 0, func(context.Context) error { return refused }, nil
	}), 1)
	require.ErrorIs(t, err, refused)
}

func TestATurnFailsIfRequestsMissTheProvider(t *testing.T) {
	target := &provider{}
	for served, want := range map[*provider]bool{target: true, {}: false} {
		srv := httptest.NewServer(served)
		_, err := measureBriefly(t, target.requestWorkload(row{kind: changes, callers: 2}, srv.URL), 2)
		require.Equal(t, want, err == nil, err)
		srv.Close()
	}
}

func TestATurnFailsIfAProgramDoesNotRunItsCommand(t *testing.T) {
	res, err := measureBriefly(t, commandWork(nil, "env"), 1)
	require.NoError(t, err)
	require.Positive(t, res.costs[1].micros)
	_, err = measureBriefly(t, commandWork(nil, "true"), 1)
	require.ErrorContains(t, err, `printed ""`)
}

func TestTheReportHasTheMedianOfTheRatiosOfEachRound(t *testing.T) {
	rows := selectRows(allRows(), regexp.MustCompile("cold/128/job$"), true)
	require.Len(t, rows[0].contenders, 3, "a job is compared with both uses of etcd")
	got := results{"cold/128/etcd-job": {{rate: 100}, {rate: 1000}, {rate: 200}}, "cold/128/job": {{rate: 150}, {rate: 100}, {rate: 380}}}
	var out strings.Builder
	printTargets(&out, rows, got, nil)
	require.Regexp(t, `cold/128/job \| operations a second, etcd-job = 1 \| 1.50 \(0.10 to 1.90\) \| at least 1.45 \| yes`, out.String())
}

func TestPrintTurns_HasTheRangeBesideEachRatio(t *testing.T) {
	rows := selectRows(allRows(), regexp.MustCompile("pairs/1/free$"), true)
	round := func(rate, micros float64) result { return result{rate: rate, costs: []cost{{"client", micros}}} }
	got := results{
		"pairs/1/etcd": {round(100, 10), round(200, 10), round(100, 20)},
		"pairs/1/free": {round(30, 40), round(40, 50), round(50, 60)},
	}
	var out strings.Builder
	printTurns(&out, rows, got)
	require.Regexp(t, `pairs/1/free .* 0.30 \(0.20 to 0.50\) .* 4 \(3 to 5\) `, out.String())
}

func TestTheReportHasCountsRoundTripsAndTheSlowestAcquire(t *testing.T) {
	rows := selectRows(allRows(), regexp.MustCompile("acquire-30ms/1/job|devices/1/waiter"), false)
	got := results{"acquire-30ms/1/job": {{p50: 39}}, "devices/1/usual": {{slowest: 10}}, "devices/1/waiter": {{slowest: 560}}}
	var out strings.Builder
	printTargets(&out, rows, got, map[string]counts{"counts/pair": {transactions: 3, walBytes: 5000}})
	require.Regexp(t, `transactions +\| 3 +\| at most 2 +\| no`, out.String())
	require.Regexp(t, `bytes of WAL +\| 5000 +\| at most 6000 +\| yes`, out.String())
	require.Regexp(t, `round trips of the link +\| 1.30 +\| at most 1.60 +\| yes`, out.String())
	require.Regexp(t, `slowest acquire, usual = 1 +\| 56 +\| at most 8 +\| no`, out.String())
}

func TestLink_DelaysTheHandshakeAndEachExchange(t *testing.T) {
	l, err := newLab(t.Context(), options{})
	require.NoError(t, err)
	defer l.close()
	target, err := l.distant.provider()
	require.NoError(t, err)
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	for _, least := range []time.Duration{2 * roundTrip, roundTrip} {
		began := time.Now()
		require.NoError(t, sendRequest(t.Context(), transport, changes, "http://"+target.address))
		require.GreaterOrEqual(t, time.Since(began), least)
	}
}

func TestTheReportHasWhatConfineAddsAndThePeakMemory(t *testing.T) {
	rows := selectRows(allRows(), regexp.MustCompile("connect/1/confined"), true)
	got := results{"connect/1/direct": {{p50: 1}}, "connect/1/confined": {{p50: 12, peaks: []peak{{"sidecar", 30e6}}}}}
	var out strings.Builder
	printTargets(&out, rows, got, nil)
	printPeaks(&out, rows, got)
	require.Regexp(t, `ms more than direct \| 11 +\| at most 5 +\| no`, out.String())
	require.Regexp(t, `connect/1/confined \| sidecar +\| 30 `, out.String())
}

func TestATurnFailsIfACommandOfTheShellFails(t *testing.T) {
	sh, err := startShell(t.Context(), t.TempDir(), nil)
	require.NoError(t, err)
	require.NoError(t, sh.run("true"))
	require.ErrorContains(t, sh.run("echo no route >&2; false"), "no route")
	require.NoError(t, sh.close())
}
