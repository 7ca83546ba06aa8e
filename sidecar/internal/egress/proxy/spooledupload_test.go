package proxy_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

func TestUpload_IsSpooledIfItHasToWait(t *testing.T) {
	t.Parallel()
	for _, moment := range []string{"arrival", "first write"} {
		up := startRecorder(t, nil)
		var b *bench
		o := withAtomicRoute()
		o.free = nil
		suspendOnce := sync.OnceFunc(func() { b.suspendHold() })
		o.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			suspendOnce()
			return (&net.Dialer{}).DialContext(ctx, network, address)
		}
		b = setup(t, up.addr, o)
		b.giveGrace(lease.ReconcileAfter)
		if moment == "arrival" {
			suspendOnce()
		}
		body := strings.Repeat("xy", halfUpload)
		c := b.startRequest("PUT", body)
		b.awaitLogMessage(waitLog, 1)
		up.requireNoRequest(t)
		b.resumeHold()
		require.Equal(t, http.StatusOK, c.readResponse().StatusCode, moment)
		require.True(t, body == (<-up.got).body, moment)
	}
}

func TestUpload_IsSpooledIfItsBodyIsNeeded(t *testing.T) {
	t.Parallel()
	const probe = "atomic: true, probe: {path: /plan, window: 1m, answers: [{status: 200, at: 'header:ETag', is: '%s', says: applied}]}"
	for _, tc := range []struct {
		route, header string
		isSpooled     bool
	}{
		{route: "harmless: true"},
		{route: "large: true", isSpooled: true},
		{route: "atomic: true", header: "Idempotency-Key", isSpooled: true},
		{route: "atomic: true", header: "Amz-Sdk-Invocation-Id", isSpooled: true},
		{route: "atomic: true, quotes_url: true", isSpooled: true},
		{route: "atomic: true, precondition: {one_of: ['header:If-Match']}", header: "If-Match"},
		{route: "atomic: true, precondition: {one_of: ['json:/version']}", isSpooled: true},
		{route: "atomic: true, outcomes: [{status: 409, at: 'json:/id', is: '{query:id}', says: done}]"},
		{route: "atomic: true, outcomes: [{status: 409, at: 'json:/id', is: '{json:/id}', says: done}]", isSpooled: true},
		{route: fmt.Sprintf(probe, "{query:digest}")},
		{route: fmt.Sprintf(probe, "{body:md5}"), isSpooled: true},
		{route: fmt.Sprintf(probe, "{body:md5}"), header: "Signature"},
	} {
		o := withAtomicRoute()
		o.signed = []route.Signature{{At: route.Location{Of: route.OfHeader, Name: "Signature"}}}
		o.routes[0] = route.Route{}
		require.NoError(t, conffile.Parse(&o.routes[0], []byte("{name: a, path: /plan, kind: mutation, retry_safety: idempotent, "+tc.route+"}")))
		b := setup(t, startRecorder(t, nil).addr, o)
		var header []string
		if tc.header != "" {
			header = []string{tc.header, "1"}
		}
		resp, text := b.sendRequest("PUT", "/plan", strings.Repeat("x", wholeUpload), header...)
		require.Equal(t, tc.isSpooled, strings.Contains(text, "Disk full"), "%v: %s", tc, text)
		require.Equal(t, tc.isSpooled, resp.StatusCode != http.StatusOK, "%v: %s", tc, text)
	}
}
