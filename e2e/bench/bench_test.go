package main

import (
	"context"
	"errors"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func briefly(t *testing.T, w *work, callers int) (result, error) {
	noProfile := func() (func() error, error) { return func() error { return nil }, nil }
	return w.measure(t.Context(), callers, time.Millisecond, noProfile)
}

func TestATurnFailsIfALockDoesNotExclude(t *testing.T) {
	var mu sync.Mutex
	var tokens atomic.Uint64
	unlock := func(context.Context) error { mu.Unlock(); return nil }
	turn := func(lock acquire) error {
		_, err := briefly(t, lockWork(row{kind: queue, callers: 4}, lock), 4)
		return err
	}
	require.NoError(t, turn(func(context.Context, int) (uint64, func(context.Context) error, error) {
		mu.Lock()
		return tokens.Add(1), unlock, nil
	}))
	require.ErrorIs(t, turn(func(context.Context, int) (uint64, func(context.Context) error, error) {
		return 7, func(context.Context) error { return nil }, nil
	}), errTwoHolders, "a token came twice")

	var w witness
	_, err := w.enter(1, time.Now())
	require.NoError(t, err)
	_, err = w.enter(2, time.Now())
	require.ErrorIs(t, err, errTwoHolders, "the first holder has not left")
}

func TestATurnFailsAtAnError(t *testing.T) {
	refused := errors.New("refused")
	_, err := briefly(t, lockWork(row{kind: pairs, callers: 1}, func(context.Context, int) (uint64, func(context.Context) error, error) {
		return 0, func(context.Context) error { return refused }, nil
	}), 1)
	require.ErrorIs(t, err, refused)
}

func TestATurnFailsIfRequestsMissTheProvider(t *testing.T) {
	target := &provider{}
	for served, want := range map[*provider]bool{target: true, {}: false} {
		srv := httptest.NewServer(served)
		_, err := briefly(t, target.calls(row{kind: changes, callers: 2}, srv.URL), 2)
		require.Equal(t, want, err == nil, err)
		srv.Close()
	}
}

func TestATurnFailsIfAProgramDoesNotRunItsCommand(t *testing.T) {
	res, err := briefly(t, commandWork(nil, "env"), 1)
	require.NoError(t, err)
	require.Positive(t, res.costs[1].micros)
	_, err = briefly(t, commandWork(nil, "true"), 1)
	require.ErrorContains(t, err, `printed ""`)
}

func TestTheCheckFailsOnlyAfterThreeQuietRoundsAboveTheLimit(t *testing.T) {
	type round struct {
		ratio       float64
		disturbance string
		err         error
	}
	high, timeout := round{ratio: 2.7}, errors.New("timeout")
	for name, c := range map[string]struct {
		rounds []round
		want   string // empty: it fails
	}{
		"within the tolerance": {[]round{{ratio: 2.5}}, "ratio 2.50"},
		"much better":          {[]round{{ratio: 1}}, "Keep the gain"},
		"twice above":          {[]round{high, high, {ratio: 2}}, "ratio 2.00"},
		"three times above":    {[]round{high, high, high}, ""},
		"busy machine":         {[]round{high, high, {ratio: 9, disturbance: "busy"}}, "not judged"},
		"error after a freeze": {[]round{{disturbance: "frozen", err: timeout}}, "not judged"},
		"error":                {[]round{{err: timeout}}, ""},
		"two holders":          {[]round{{disturbance: "frozen", err: errTwoHolders}}, ""},
	} {
		verdict, err := judge(2, func() (float64, string, error) {
			r := c.rounds[0]
			c.rounds = c.rounds[1:]
			return r.ratio, r.disturbance, r.err
		})
		require.Empty(t, c.rounds, name)
		require.Equal(t, c.want == "", err != nil, name)
		require.Contains(t, verdict, c.want, name)
	}
}

func TestTheReportHasTheMedianOfTheRatiosOfEachRound(t *testing.T) {
	rows := selectRows(allRows(), regexp.MustCompile("pairs/16/default$"), true)
	got := results{"pairs/16/etcd": {{rate: 100}, {rate: 1000}, {rate: 200}}, "pairs/16/default": {{rate: 60}, {rate: 100}, {rate: 180}}}
	var out strings.Builder
	printTargets(&out, rows, got)
	require.Regexp(t, `pairs/16/default \| operations a second, etcd = 1 \| 0.60 +\| at least 0.30 \| yes`, out.String())
}

func TestTheReportHasWhatConfineAddsAndThePeakMemory(t *testing.T) {
	rows := selectRows(allRows(), regexp.MustCompile("connect/1/confined"), true)
	got := results{"connect/1/direct": {{p50: 1}}, "connect/1/confined": {{p50: 12, peaks: []peak{{"sidecar", 30e6}}}}}
	var out strings.Builder
	printTargets(&out, rows, got)
	printPeaks(&out, rows, got)
	require.Regexp(t, `ms more than direct \| 11 +\| at most 10 \| no`, out.String())
	require.Regexp(t, `connect/1/confined \| sidecar +\| 30 `, out.String())
}

func TestATurnFailsIfACommandOfTheShellFails(t *testing.T) {
	sh, err := startShell(t.Context(), t.TempDir(), nil)
	require.NoError(t, err)
	require.NoError(t, sh.run("true"))
	require.ErrorContains(t, sh.run("echo no route >&2; false"), "no route")
	require.NoError(t, sh.close())
}
