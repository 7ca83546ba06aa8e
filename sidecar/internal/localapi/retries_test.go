package localapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const retried = "acme/environment:prod"

// withCommandID returns the body of a request with a new command id.
func withCommandID(fields string) string {
	return fmt.Sprintf(`{"command_id":%q,%s}`, ulid.Make(), fields)
}

// post makes a call that must succeed, and returns its response without the spaces that protojson varies.
func post(t *testing.T, s *sidecartest.Sidecar, path, body string) string {
	t.Helper()
	code, text := call(t, s, path, body)
	require.Equal(t, http.StatusOK, code, text)
	return strings.NewReplacer(": ", ":", ", ", ",").Replace(text)
}

func requireRefused(t *testing.T, s *sidecartest.Sidecar, path, body string, status int, want string) {
	t.Helper()
	code, text := call(t, s, path, body)
	require.Equal(t, status, code, text)
	require.Contains(t, text, want)
}

func nowAndAfterARestart(s *sidecartest.Sidecar, check func()) {
	check()
	s.Stop()
	s.Run()
	check()
}

// Promise: A retried call to the sidecar gets its first result, even after a restart. A late retry of an acquire takes
// no new lease.
// Limit: A request that was never granted is sent to the authority again. The sidecar remembers only the latest holds
// that have ended.
func TestI7_ALateRetryOfAnAcquireTakesNoNewLease(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	request := withCommandID(`"scope":"` + retried + `"`)
	first := acquire(t, s, request)
	post(t, s, "/v1/release", `{"hold_key":"`+first.HoldKey+`"}`)
	nowAndAfterARestart(s, func() {
		requireRefused(t, s, "/v1/acquire", request, http.StatusBadRequest, "had it with epoch "+first.Epoch+", and that hold has ended (released)")
		require.Contains(t, post(t, s, "/v1/hold", request), `"state":"unowned"`)
		requireRefused(t, s, "/v1/acquire", strings.Replace(request, "prod", "test", 1), http.StatusConflict, "names another request")
		require.NotContains(t, post(t, s, "/v1/status", ""), "holds")
	})
}

func TestI7_ARequestThatWasNeverGrantedAsksAgain(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	s.Authority.Occupy(parse(t, retried))
	request := withCommandID(`"scope":"` + retried + `"`)
	requireRefused(t, s, "/v1/acquire", request, http.StatusBadRequest, "is held by")
	s.Authority.Vacate(parse(t, retried))
	require.Equal(t, "owned", acquire(t, s, request).State)
}

func TestI7_ARetriedReleaseGetsItsFirstResult(t *testing.T) {
	t.Parallel()
	for want, fields := range map[string]string{
		`"reason":"released"`: `"more":[{"scope":"acme/migration:shop"}]`,
		`"reason":"kept"`:     `"lineage":"build-7","keep_for":"600s"`,
		`"reason":"revoked"`:  `"ordinal":"42"`,
	} {
		s := sidecartest.Start(t, slow())
		key := acquire(t, s, `{"scope":"`+retried+`",`+fields+`}`).HoldKey
		if strings.Contains(want, "revoked") {
			s.Authority.ForceRelease(parse(t, retried), "sre01", "it hangs")
			post(t, s, "/v1/watch?hold_key="+key, "")
		}
		release := `{"hold_key":"` + key + `","succeeded":true}`
		firstStatus, first := call(t, s, "/v1/release", release)
		require.Equal(t, strings.Contains(want, "revoked"), firstStatus != http.StatusOK, first)
		require.Contains(t, first, want)
		parsed, err := ownership.ParseKey(key)
		require.NoError(t, err)
		require.Eventually(t, func() bool { _, err := s.Keeper.Held(t.Context(), parsed); return err != nil }, patience, time.Millisecond)
		nowAndAfterARestart(s, func() {
			status, again := call(t, s, "/v1/release", release)
			require.Equal(t, firstStatus, status)
			if !blockNotice.MatchString(first) {
				again = blockNotice.ReplaceAllString(again, "")
			}
			require.JSONEq(t, first, again)
		})
	}
}

func TestI7_ARetriedReleaseSaysThatItHasBlockedTheScope(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	key := `"hold_key":"` + acquire(t, s, `{"scope":"`+retried+`"}`).HoldKey + `"`
	begun := post(t, s, "/v1/effects/begin", `{`+key+`,"provider":"git","operation":"push"}`)
	post(t, s, "/v1/effects/finish", `{`+key+`,"effect":"`+readBegun(t, http.StatusOK, begun).Effect.ID+`","outcome":"unknown"}`)
	first := post(t, s, "/v1/release", `{`+key+`}`)
	require.Regexp(t, blockNotice, first)
	nowAndAfterARestart(s, func() { require.JSONEq(t, first, post(t, s, "/v1/release", `{`+key+`}`)) })
}

// blockNotice is missing if the release of a lost hold comes before the response of the authority.
var blockNotice = regexp.MustCompile(`,\s*"block_notice":\s*"(\\.|[^"\\])*"`)

func TestI7_NoReleaseIsConfirmedThatDidNotHappen(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	key := acquire(t, s, `{"scope":"`+retried+`"}`).HoldKey
	post(t, s, "/v1/release", `{"hold_key":"`+key+`"}`)
	requireRefused(t, s, "/v1/release", `{"hold_key":"`+key+`","succeeded":true}`, http.StatusNotFound, "released already, without this succeeded")
	key = acquireBriefly(t, s).HoldKey
	call(t, s, "/v1/watch?hold_key="+key, "")
	requireRefused(t, s, "/v1/release", `{"hold_key":"`+key+`"}`, http.StatusNotFound, "had ended before its release (caller-gone)")
}

// acquireBriefly returns a hold that soon ends by itself. It asks again if one ends before its response.
func acquireBriefly(t *testing.T, s *sidecartest.Sidecar) (held event) {
	t.Helper()
	for {
		code, text := call(t, s, "/v1/acquire", `{"scope":"`+retried+`","detach":"0.05s"}`)
		if code == http.StatusOK {
			require.NoError(t, json.Unmarshal([]byte(text), &held))
			return held
		}
		require.Contains(t, text, "caller-gone")
	}
}

func TestI7_ACallThatBreaksOffLeavesTheHoldToItsRetry(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	request := withCommandID(`"scope":"` + retried + `"`)
	var held event
	open := func(ctx context.Context) {
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://sidecar/v1/hold", strings.NewReader(request))
		require.NoError(t, err)
		resp, err := dial(s.Socket).Do(r)
		require.NoError(t, err)
		t.Cleanup(func() { resp.Body.Close() })
		events := json.NewDecoder(resp.Body)
		for held = (event{}); held.State != "owned"; {
			require.NoError(t, events.Decode(&held))
		}
	}
	first, breakOff := context.WithCancel(t.Context())
	open(first)
	open(t.Context())
	breakOff()
	for range 20 { // the sidecar notices the end of the first call meanwhile
		require.Contains(t, post(t, s, "/v1/status", ""), `"state":"owned"`)
	}
	require.Contains(t, post(t, s, "/v1/release", `{"hold_key":"`+held.HoldKey+`"}`), `"reason":"released"`)
}

func TestI7_ARetriedBeginAndFinishAreOneEffect(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	key := `"hold_key":"` + acquire(t, s, `{"scope":"`+retried+`"}`).HoldKey + `"`
	begin := withCommandID(key + `,"provider":"git","operation":"push"`)
	first := post(t, s, "/v1/effects/begin", begin)
	require.Equal(t, first, post(t, s, "/v1/effects/begin", begin))
	requireRefused(t, s, "/v1/effects/begin", strings.Replace(begin, "push", "tag", 1), http.StatusBadRequest, "use a new ULID")
	finish := `{` + key + `,"effect":"` + readBegun(t, http.StatusOK, first).Effect.ID + `","outcome":"succeeded"}`
	finished := post(t, s, "/v1/effects/finish", finish)
	nowAndAfterARestart(s, func() { require.Contains(t, post(t, s, "/v1/effects/begin", begin), `"state":"succeeded"`) })
	post(t, s, "/v1/release", `{`+key+`}`)
	nowAndAfterARestart(s, func() { require.Equal(t, finished, post(t, s, "/v1/effects/finish", finish)) })
}

func TestI7_ARetriedBeginOfAKeyIsStillBegun(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	attempt := fmt.Sprintf(`,"attempt":%q`, ulid.Make())
	postKeyRequest(t, s, "begin", keyed("k", attempt), "begun")
	nowAndAfterARestart(s, func() { postKeyRequest(t, s, "begin", keyed("k", attempt), "begun") })
	requireRefused(t, s, "/v1/keys/begin", keyed("other", attempt), http.StatusBadRequest, "must be a new ULID")
	complete := keyed("k", attempt+`,"state":"succeeded"`)
	postKeyRequest(t, s, "complete", complete, "completed")
	nowAndAfterARestart(s, func() {
		postKeyRequest(t, s, "complete", complete, "completed")
		postKeyRequest(t, s, "begin", keyed("k", attempt), "replayed")
	})
}

func TestI7_ALateRetryOfAGiveBackEndsNoLaterKeep(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	pipeline := `"scope":"` + retried + `","lineage":"build-7"`
	keep := func() {
		post(t, s, "/v1/release", `{"succeeded":true,"hold_key":"`+acquire(t, s, `{`+pipeline+`,"keep_for":"600s"}`).HoldKey+`"}`)
	}
	keep()
	request := fmt.Sprintf(`{"command_id":%q,%s}`, ulid.Make(), pipeline)
	require.Contains(t, post(t, s, "/v1/give-back", request), `"given_back":true`)
	keep()
	nowAndAfterARestart(s, func() { require.Contains(t, post(t, s, "/v1/give-back", request), `"given_back":true`) })
	acquire(t, s, `{`+pipeline+`,"if_kept":true}`)
}

func TestI7_ARetriedResolveGetsItsFirstResult(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	s.Authority.Block(parse(t, retried), effect.Effect{ID: "01JF8Z6M0000000000000EFF01", Provider: "tracker", State: effect.Unknown})
	key := acquire(t, s, `{"scope":"`+retried+`","purpose":"reconcile"}`).HoldKey
	request := fmt.Sprintf(`{"command_id":%q,"hold_key":%q,"resolutions":[{"effect":"01JF8Z6M0000000000000EFF01","outcome":"failed","seen":"no plan"}]}`, ulid.Make(), key)
	require.Equal(t, post(t, s, "/v1/resolve", request), post(t, s, "/v1/resolve", request))
}
