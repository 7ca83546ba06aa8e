package route_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

func TestMembersChangesNothingElse(t *testing.T) {
	t.Parallel()
	shout := func(s string) (string, bool) { return strings.ToUpper(s) + "&", s != "keep" }
	for text, want := range map[string]string{
		`{"url": "a", "x":"a"}`: `{"url": "A&", "x":"a"}`,
		` [ {"url" :` + "\n" + ` "\u0061" }, "url", "b", {"url":"keep"} ] `: ` [ {"url" :` + "\n" + ` "A&" }, "url", "b", {"url":"keep"} ] `,
		`{"url":{"url":"a","b":["url","c"]},"url":1.50}`:                    `{"url":{"url":"A&","b":["url","c"]},"url":1.50}`,
		`{"url":["a"],"x":"url"}`:                                           `{"url":["a"],"x":"url"}`,
		`"url"`:                                                             `"url"`,
		``:                                                                  ``,
	} {
		got, err := route.ReplaceJSONMembers([]byte(text), []string{"url"}, shout)
		require.NoError(t, err)
		require.Equal(t, want, string(got))
	}
	broken := []byte(`{"url":"a","b":`)
	got, err := route.ReplaceJSONMembers(broken, []string{"url"}, shout)
	require.Error(t, err)
	require.Equal(t, string(broken), string(got))
}

// TestMembersKeepsEveryOtherText compares with a walk over the decoded text.
func TestMembersKeepsEveryOtherText(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		value := drawJSON(t, 3)
		text, err := json.Marshal(value)
		require.NoError(t, err)
		got, err := route.ReplaceJSONMembers(text, []string{"a"}, func(s string) (string, bool) { return s + "!", true })
		require.NoError(t, err)
		want, err := json.Marshal(shouted(value, false))
		require.NoError(t, err)
		require.JSONEq(t, string(want), string(got))
	})
}

func drawJSON(t *rapid.T, depth int) any {
	switch kind := rapid.IntRange(0, 4).Draw(t, "kind"); {
	case depth > 0 && kind == 0:
		out := map[string]any{}
		for _, name := range rapid.SliceOfDistinct(rapid.SampledFrom([]string{"a", "b", `"`}), rapid.ID).Draw(t, "names") {
			out[name] = drawJSON(t, depth-1)
		}
		return out
	case depth > 0 && kind == 1:
		out := []any{}
		for range rapid.IntRange(0, 3).Draw(t, "length") {
			out = append(out, drawJSON(t, depth-1))
		}
		return out
	case kind == 2:
		return 1.5
	}
	return rapid.SampledFrom([]string{"a", "", `x"y`, "<&>"}).Draw(t, "text")
}

func shouted(v any, named bool) any {
	switch v := v.(type) {
	case map[string]any:
		out := map[string]any{}
		for name, inner := range v {
			out[name] = shouted(inner, name == "a")
		}
		return out
	case []any:
		out := []any{}
		for _, inner := range v {
			out = append(out, shouted(inner, false))
		}
		return out
	case string:
		if named {
			return v + "!"
		}
	}
	return v
}
