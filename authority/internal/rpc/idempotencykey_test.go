package rpc_test

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// postReservation posts a reservation with these lines of Idempotency-Key.
func (b *bench) postReservation(who, body string, keys ...string) (int, string, map[string]any) {
	b.t.Helper()
	req, err := http.NewRequestWithContext(b.t.Context(), "POST", "https://"+b.operatorAddr+"/v1/concurrency/reservations", strings.NewReader(body))
	require.NoError(b.t, err)
	req.Header.Set("Authorization", "Bearer "+who+"-secret")
	req.Header["Idempotency-Key"] = keys
	resp, err := b.http().Do(req)
	require.NoError(b.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(b.t, err)
	out := map[string]any{}
	require.NoError(b.t, json.Unmarshal(text, &out), "%s", text)
	return resp.StatusCode, resp.Header.Get("Content-Type"), out
}

const oneHour = `{"on":"` + board + `","last":"3600s"}`

func TestI7_AnIdempotencyKeyNamesARequestInJSON(t *testing.T) {
	t.Parallel()
	b := setup(t)
	code, _, first := b.postReservation("planner", oneHour, `"night run 1"`)
	require.Equal(t, 200, code, first)
	code, _, again := b.postReservation("planner", oneHour, "night run 1")
	require.Equal(t, 200, code, again)
	require.Equal(t, first, again, "quoted and bare name one key")
	all, err := b.as("planner").ListReservations(t.Context(), &pb.ListReservationsRequest{})
	require.NoError(t, err)
	require.Len(t, all.GetReservations(), 1)
	code, _, theirs := b.postReservation("acme-admin", oneHour, "night run 1") // somebody else's key (FC-68)
	require.Equal(t, http.StatusConflict, code)
	require.Contains(t, theirs["message"], "reservation-conflict")

	for name, tc := range map[string]struct {
		status     int
		code, body string
		keys       []string
	}{
		"missing":       {400, "key-missing", oneHour, nil},
		"empty":         {400, "bad-request", oneHour, []string{""}},
		"twice":         {400, "bad-request", oneHour, []string{"a", "a"}},
		"another body":  {422, "key-conflict", `{"on":"` + board + `","last":"60s"}`, []string{"night run 1"}},
		"with its twin": {400, "", `{"on":"` + board + `","last":"3600s","command_id":"` + ulid.Make().String() + `"}`, []string{"b"}},
	} {
		status, kind, got := b.postReservation("planner", tc.body, tc.keys...)
		require.Equal(t, tc.status, status, "%s: %v", name, got)
		if tc.code != "" {
			require.Equal(t, "application/problem+json", kind, name)
			require.Equal(t, tc.code, got["code"], name)
		}
	}
}

func TestI7_ASecondRequestWhileTheFirstRunsIsToldSo(t *testing.T) {
	t.Parallel()
	b := setup(t)
	inside, leave := make(chan struct{}), make(chan struct{})
	b.transacts = sync.OnceFunc(func() { close(inside); <-leave })
	first := make(chan int, 1)
	go func() {
		code, _, _ := b.postReservation("planner", oneHour, "k")
		first <- code
	}()
	<-inside
	code, kind, got := b.postReservation("planner", oneHour, "k")
	close(leave)
	require.Equal(t, http.StatusConflict, code)
	require.Equal(t, "application/problem+json", kind)
	require.Equal(t, "running", got["code"])
	require.Equal(t, 200, <-first)
	code, _, _ = b.postReservation("planner", oneHour, "k")
	require.Equal(t, 200, code)
}

func TestABodyThatIsTooLargeIsToldTheLimit(t *testing.T) {
	t.Parallel()
	b := setup(t)
	code, _, got := b.postReservation("planner", `{"on":"`+strings.Repeat("x", 2<<20)+`"}`, "large")
	require.Equal(t, http.StatusRequestEntityTooLarge, code)
	require.Equal(t, "the request is too large: at most 1048576 bytes", got["message"])
}

func TestI7_OnlyACommandIDNamesAJoinToken(t *testing.T) {
	t.Parallel()
	b := setup(t)
	create := func(who, fields string, header ...string) reply {
		return b.sendRaw(who, "POST", "/v1/concurrency/join-tokens", `{"tenants":["acme"]`+fields+`}`, header...)
	}
	id := `,"command_id":"` + ulid.Make().String() + `"`
	first := create("admin", id)
	require.Equal(t, http.StatusOK, first.status)
	require.Equal(t, first.body, create("admin", id).body)
	require.Equal(t, http.StatusConflict, create("admin", id+`,"uses":2`).status)
	require.NotEqual(t, first.body, create("acme-admin", id).body, "each user has their own ids")
	require.Equal(t, http.StatusForbidden, create("reader", id).status)

	first = create("admin", "", "Idempotency-Key", "runner")
	require.NotEqual(t, first.body, create("admin", "", "Idempotency-Key", "runner").body, "as released, each request counts")
}
