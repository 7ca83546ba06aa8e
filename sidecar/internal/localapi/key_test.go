package localapi_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// answer is what curl gets for a key.
type answer struct {
	Answer struct {
		Code   string `json:"code"`
		Detail string `json:"detail"`
		Record struct {
			Attempt string `json:"attempt"`
			State   string `json:"state"`
			Ref     string `json:"ref"`
		} `json:"record"`
	} `json:"answer"`
}

// keyed is the body of a question about a key.
func keyed(key, rest string) string {
	return `{"name":{"tenant":"acme","operation":"release.publish","subject":"shop-1.4","key":"` + key + `"},"content":"shop 1.4"` + rest + `}`
}

// postKeyRequest posts a question about a key, and wants this code.
func postKeyRequest(t *testing.T, s *sidecartest.Sidecar, verb, body, code string) answer {
	t.Helper()
	status, text := call(t, s, "/v1/keys/"+verb, body)
	require.Equal(t, http.StatusOK, status, text)
	return readAnswer(t, text, code)
}

func readAnswer(t *testing.T, text, code string) answer {
	t.Helper()
	var a answer
	require.NoError(t, json.Unmarshal([]byte(text), &a), text)
	require.Equal(t, code, a.Answer.Code, text)
	return a
}

// awaitUnknown waits for the sidecar to notice what has ended.
func awaitUnknown(t *testing.T, s *sidecartest.Sidecar, key string) {
	t.Helper()
	require.Eventually(t, func() bool {
		_, text := call(t, s, "/v1/keys/inspect", keyed(key, ""))
		var a answer
		return json.Unmarshal([]byte(text), &a) == nil && a.Answer.Code == "unknown"
	}, patience, 10*time.Millisecond)
}

// TestI7_AKeyWithCurl: begin, do it, complete.
func TestI7_AKeyWithCurl(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	postKeyRequest(t, s, "inspect", keyed("k", ""), "not-found")
	attempt := postKeyRequest(t, s, "begin", keyed("k", ""), "begun").Answer.Record.Attempt
	require.Equal(t, attempt, postKeyRequest(t, s, "begin", keyed("k", ""), "running").Answer.Record.Attempt)
	require.Equal(t, attempt, postKeyRequest(t, s, "inspect", keyed("k", ""), "running").Answer.Record.Attempt)
	said := keyed("k", `,"attempt":"`+attempt+`","state":"succeeded","ref":"registry/shop:1.4"`)
	for range 2 {
		postKeyRequest(t, s, "complete", said, "completed")
	}
	require.Equal(t, "registry/shop:1.4", postKeyRequest(t, s, "begin", keyed("k", ""), "replayed").Answer.Record.Ref)
	postKeyRequest(t, s, "begin", `{"name":{"tenant":"acme","operation":"release.publish","subject":"shop-1.4","key":"k"},"content":"shop 1.5"}`, "conflict")

	for body, want := range map[string]string{
		keyed("", ""):                  `idempotency key \"\": has 0 characters, must have 1 to 255`,
		keyed("k", `,"digest":"md5:"`): `content \"shop 1.4\": must be absent beside digest`,
		`{"name":{"tenant":"acme","operation":"x","subject":"y","key":"k"},"digest":"md5:"}`: `digest \"md5:\": must be sha256:`,
		keyed("k2", `,"attempt":"A"`):          `attempt \"A\": must be a ULID`,
		keyed("k2", `,"pid":999999999`):        `pid \"999999999\": no such process`,
		keyed("k2", `,"pid":1,"hold_key":"x"`): `pid \"1\": must be absent beside hold_key`,
	} {
		code, text := call(t, s, "/v1/keys/begin", body)
		require.Equal(t, http.StatusBadRequest, code, text)
		require.Contains(t, text, want)
	}
	code, text := call(t, s, "/v1/keys/complete", keyed("k", `,"attempt":"A","state":"succeeded"`))
	require.Equal(t, http.StatusNotFound, code, text)
}

// TestFC66_AnAttemptEndsUnknownWithItsProcess, before and during a restart of the
// sidecar; one whose process lives is kept.
//
// Promise: If a job dies while it executes a request with an idempotency key, the outcome becomes unknown at once.
// Limit: If a node is silent beyond its session.grace, the outcome becomes unknown. A command that is not inside a
// forgeyard run may still be working then. forgeyard idempotency shows how the command ended.
func TestFC66_AnAttemptEndsUnknownWithItsProcess(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	first, second := sleeper(t), sleeper(t)
	postKeyRequest(t, s, "begin", keyed("first", fmt.Sprintf(`,"pid":%d`, first.Process.Pid)), "begun")
	postKeyRequest(t, s, "begin", keyed("second", fmt.Sprintf(`,"pid":%d`, second.Process.Pid)), "begun")
	mine := postKeyRequest(t, s, "begin", keyed("mine", ""), "begun").Answer.Record.Attempt

	require.NoError(t, first.Process.Kill())
	require.Error(t, first.Wait())
	awaitUnknown(t, s, "first")
	s.Stop()
	require.NoError(t, second.Process.Kill())
	require.Error(t, second.Wait())
	s.Run()
	awaitUnknown(t, s, "second")
	postKeyRequest(t, s, "complete", keyed("mine", `,"attempt":"`+mine+`","state":"succeeded"`), "completed")
}

// TestFC66_AnAttemptThatWasBegunInAContainerEndsWithItsProcess: it is number 1 there, and another
// process has that number here.
func TestFC66_AnAttemptThatWasBegunInAContainerEndsWithItsProcess(t *testing.T) {
	t.Parallel()
	exectest.NeedRoot(t, "to make a namespace for processes")
	s := sidecartest.Start(t, slow())
	p := startController(t, s, "/v1/keys/begin", keyed("k", `,"pid":1`), contained)
	require.True(t, p.out.Scan())
	readAnswer(t, p.out.Text(), "begun")
	awaitUnknown(t, s, "k") // it ends after its response
}

// TestAnotherProcessInspectsAndDoesNotComplete: the one that has begun does, and what
// it has started.
func TestAnotherProcessInspectsAndDoesNotComplete(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	worker := sleeper(t)
	attempt := postKeyRequest(t, s, "begin", keyed("k", fmt.Sprintf(`,"pid":%d`, worker.Process.Pid)), "begun").Answer.Record.Attempt
	postKeyRequest(t, s, "inspect", keyed("k", ""), "running")
	code, text := call(t, s, "/v1/keys/complete", keyed("k", `,"attempt":"`+attempt+`","state":"succeeded"`))
	require.Equal(t, http.StatusForbidden, code, text)
	require.Contains(t, text, fmt.Sprintf("is completed by process %d, or one that it started", worker.Process.Pid))

	attempt = postKeyRequest(t, s, "begin", keyed("k2", fmt.Sprintf(`,"pid":%d`, os.Getpid())), "begun").Answer.Record.Attempt
	child := startController(t, s, "/v1/keys/complete", keyed("k2", `,"attempt":"`+attempt+`","state":"succeeded"`))
	require.True(t, child.out.Scan())
	readAnswer(t, child.out.Text(), "completed")
}

// TestFC66_AnAttemptOfAHoldEndsWithIt: several processes of a job share its hold.
func TestFC66_AnAttemptOfAHoldEndsWithIt(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	held := acquire(t, s, `{"scope":"acme/environment:prod","detach":"3600s"}`)
	with := `,"hold_key":"` + held.HoldKey + `"`
	attempt := postKeyRequest(t, s, "begin", keyed("k", with), "begun").Answer.Record.Attempt
	said := `,"attempt":"` + attempt + `","state":"succeeded"`
	code, text := call(t, s, "/v1/keys/complete", keyed("k", said))
	require.Equal(t, http.StatusForbidden, code, text)
	postKeyRequest(t, s, "complete", keyed("k", said+with), "completed")

	postKeyRequest(t, s, "begin", keyed("k2", with), "begun")
	s.Stop()
	s.Run()
	code, text = call(t, s, "/v1/release", `{"hold_key":"`+held.HoldKey+`"}`)
	require.Equal(t, http.StatusOK, code, text)
	awaitUnknown(t, s, "k2")
	code, text = call(t, s, "/v1/keys/begin", keyed("k3", with))
	require.Contains(t, []int{http.StatusNotFound, http.StatusBadRequest}, code, text)
}
