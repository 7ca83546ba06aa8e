package webhook

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/text/textfile/savedtest"
)

// The key and the signature are the test vector of the libraries of Standard Webhooks.
const exampleKey = "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"

func TestTheSignatureFollowsStandardWebhooks(t *testing.T) {
	t.Parallel()
	key, err := base64.StdEncoding.DecodeString(exampleKey)
	require.NoError(t, err)
	require.Equal(t, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=", signMessage(key, "msg_p5jXN8AQM9LWM0D4loKWxJek", "1614265330", []byte(`{"test": 2432232314}`)))
}

func TestUsersTextStaysInItsCodeBlock(t *testing.T) {
	t.Parallel()
	text := "```\n@channel <!here> <https://evil.test|*click*> &lt; \u202e\r~~~" + strings.Repeat("x", 5000)
	user := job{Name: text, Node: text, By: text, Link: text}
	m := &message{Type: eventForceReleased, Scope: "acme/custom:@all", Actor: text, Cause: text, Holder: &user, Waiting: 1, Waiters: []job{user}}
	ev := &event{}
	ev.line.Scope = m.Scope
	for _, got := range []string{m.toSlack().Text, summarizeForSlack(m, slices.Repeat([]*event{ev}, 11), "").Text} {
		require.Regexp(t, "^(`[^`\n]+` was force-released|Scopes were force-released 11 times)\n```\n([A-Za-z][^`\n]+\n)+```$", got)
		require.False(t, strings.ContainsAny(got, "@<>&\u202e\r"), got)
		require.Less(t, len([]rune(got)), 4000)
	}
}

func writeFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestFilesAreReadAsEditorsSaveThem(t *testing.T) {
	t.Parallel()
	keys := savedtest.Files(t, "whsec_"+exampleKey+"\n")
	for way, path := range savedtest.Files(t, "https://chat.test/s3cret\n") {
		var p conffile.Problems
		got := LoadEndpoints([]Entry{{Name: "chat", Scopes: []string{"*"}, URLFile: path, SecretFile: keys[way]}}, &p)
		require.NoError(t, p.Err(), way)
		require.Equal(t, "https://chat.test/s3cret", got[0].url, way)
		require.Len(t, got[0].key, 24, way)
	}
}

func TestAMistakeNamesItsKeyAndNoSecret(t *testing.T) {
	t.Parallel()
	valid := Entry{Name: "chat", Scopes: []string{"acme/*"}, Format: formatSlack, URLFile: writeFile(t, "https://chat.test/s3cret")}
	for _, c := range []struct {
		key    string
		change func(*Entry)
	}{
		{"name", func(e *Entry) { e.Name = "chat" }},
		{"name", func(e *Entry) { e.Name = overdueClaim }},
		{"scopes", func(e *Entry) { e.Scopes = nil }},
		{"scopes", func(e *Entry) { e.Scopes = []string{"prod"} }},
		{"events", func(e *Entry) { e.Events = []string{"blokked"} }},
		{"format", func(e *Entry) { e.Format = "teams" }},
		{"url_file", func(e *Entry) { e.URLFile = "chat.test/s3cret" }},
		{"url_file", func(e *Entry) { e.URLFile = writeFile(t, "chat.test/s3cret") }},
		{"url_file", func(e *Entry) { e.URLFile = writeFile(t, "https://chat.test/s3cret%zz") }},
		{"secret_file", func(e *Entry) { e.Format = formatJSON }},
		{"secret_file", func(e *Entry) { e.SecretFile = "s3cret" }},
		{"secret_file", func(e *Entry) { e.SecretFile = writeFile(t, "s3cretAA") }},
	} {
		var p conffile.Problems
		entry := valid
		entry.Name = "other"
		c.change(&entry)
		LoadEndpoints([]Entry{valid, entry}, &p)
		require.ErrorContains(t, p.Err(), "webhooks[1]."+c.key)
		require.NotContains(t, p.Err().Error(), "webhooks[0]")
		require.NotContains(t, p.Err().Error(), "s3cret")
	}
}

func TestMessage_SaysShared(t *testing.T) {
	runOnBothStores(t, func(t *testing.T, f *fixture) {
		request := f.node.Acquisition(staging, "test", 0)
		request.Options.Shared = true
		l := f.node.Claim(*f.node.Acquire(request, lease.Acquired).Lease)
		release := operator.ForceRelease{CommandID: ulid.Make().String(), Scope: staging, Epoch: l.Epoch, Reason: "it hangs"}
		_, _, err := f.Operator.ForceRelease(t.Context(), replicatest.Admin(), release)
		require.NoError(t, err)

		got := deliverAll[message](f)
		require.Len(t, got, 1)
		require.True(t, got[0].Holder.Shared)
		require.Contains(t, got[0].toSlack().Text, "run:test (shared) on ")
	})
}
