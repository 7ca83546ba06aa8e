package scale_test

import (
	"context"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/web"
)

// behindPgBouncer is the kind of an aged site whose Postgres has a pooler in transaction mode.
const behindPgBouncer = "PgBouncer"

// Without listen_url no notification arrives, so each probe of the doctor runs into its deadline.
func TestPgBouncer_GetsNoCancelRequestFromAHealthyReplica(t *testing.T) {
	starts, scopes := 2, 200
	eachStart, length := 500*time.Millisecond, 2*time.Second
	if os.Getenv("LONG") != "" {
		starts, scopes = 30, usualScopes
		eachStart, length = 3*time.Second, 10*time.Minute
	}
	s := startAgedSite(t, behindPgBouncer, scopes)
	for start := 1; start <= starts; start++ {
		require.NoError(t, s.Authority.Resurrect(t.Context()))
		if start < starts {
			s.browse(scopes, eachStart)
		} else {
			s.browse(scopes, length)
		}
		require.NoError(t, s.Authority.Stop())
		require.Zero(t, s.cancels.Count(), "cancel requests after start %d", start)
	}
}

// browse keeps a live stream open, and loads the lists in turn. It leaves each one early, and then loads it in full.
func (s agedSite) browse(scopes int, length time.Duration) {
	browser := s.signIn()
	defer browser.HTTP.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(s.b.Context(), length)
	defer cancel()
	streamEnded := make(chan struct{})
	go func() {
		defer close(streamEnded)
		_, _ = browser.Get(ctx, "/events") // it ends with ctx
	}()
	lists := listAgedLists(scopes)
	for i := 0; ctx.Err() == nil; i++ {
		list := lists[i%len(lists)]
		if !strings.HasPrefix(list.request, "/") {
			continue
		}
		leavePage(ctx, browser, list.request, time.Duration(1+i%50)*time.Millisecond)
		page, err := browser.Get(ctx, list.request)
		if ctx.Err() == nil {
			require.NoError(s.b, err, list.request)
			require.Less(s.b, page.Status, http.StatusInternalServerError, list.request)
		}
	}
	<-streamEnded
}

func leavePage(ctx context.Context, browser *web.Client, path string, after time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, after)
	defer cancel()
	_, _ = browser.Get(ctx, path) // a quick page is there before
}
