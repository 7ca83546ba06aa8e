package idempotency_test

import (
	"encoding/hex"
	"encoding/json"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// vector is one row of testdata/digests.json. Like names a row that says the same.
type vector struct {
	Name, Method, Path, Query, Type string
	Body, Hex                       string
	Like                            string
	Digest                          idempotency.Digest
}

func (v vector) request(t testing.TB) idempotency.Request {
	t.Helper()
	body := []byte(v.Body)
	if v.Hex != "" {
		var err error
		body, err = hex.DecodeString(v.Hex)
		require.NoError(t, err)
	}
	return idempotency.Request{Method: v.Method, Path: v.Path, Query: v.Query, Type: v.Type, Body: body}
}

func vectors(t testing.TB) []vector {
	t.Helper()
	text, err := os.ReadFile("testdata/digests.json")
	require.NoError(t, err)
	var all []vector
	require.NoError(t, json.Unmarshal(text, &all))
	require.Greater(t, len(all), 30)
	return all
}

func TestDigestsOfTheVectors(t *testing.T) {
	t.Parallel()
	named, first := map[string]idempotency.Digest{}, map[idempotency.Digest]string{}
	for _, v := range vectors(t) {
		require.Equal(t, v.Digest.String(), v.request(t).Digest().String(), v.Name)
		require.NotContains(t, named, v.Name)
		named[v.Name] = v.Digest
		if v.Like != "" {
			require.Equal(t, named[v.Like], v.Digest, "%s says the same as %s", v.Name, v.Like)
			continue
		}
		require.NotContains(t, first, v.Digest, "%s says something else than the row that has its digest", v.Name)
		first[v.Digest] = v.Name
	}
}

// TestPythonAgreesOnTheVectors runs an implementation that shares no code with
// this one.
func TestPythonAgreesOnTheVectors(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	python, err := exec.LookPath("python3")
	if err != nil {
		if os.Getenv("CI") == "true" {
			t.Fatal("python3 is missing")
		}
		t.Skip("python3 is missing: the second implementation of the digest was not run")
	}
	for _, file := range []string{"testdata/digests.json", "testdata/operations.json"} {
		// Go's test cache sees only the files that this process opens or examines.
		require.FileExists(t, "testdata/digest.py")
		require.FileExists(t, file)
		out, err := exec.CommandContext(t.Context(), python, "testdata/digest.py", file).CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.Contains(t, string(out), " 0 differ")
	}
}

func TestDigestTextReadsBack(t *testing.T) {
	t.Parallel()
	d := idempotency.Request{Method: "POST"}.Digest()
	again, err := idempotency.ParseDigest(d.String())
	require.NoError(t, err)
	require.Equal(t, d, again)
	text := d.String()
	for _, wrong := range []string{"", text[7:], text[:70], text + "00", "sha256:" + text[:64], "SHA256:" + text[7:], "sha256:AB" + text[9:]} {
		_, err := idempotency.ParseDigest(wrong)
		require.ErrorContains(t, err, "must be sha256: and 64 hexadecimal digits", "%q", wrong)
	}
}
