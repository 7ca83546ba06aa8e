package usertext_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/usertext"
)

func TestAWordLosesWhatSurroundsIt(t *testing.T) {
	t.Parallel()
	const name = "acme/environment:prod-eu"
	for _, text := range []string{
		name, " " + name + "\r\n", "\u00a0" + name + "\u200b", name + ",", `"` + name + `",`, "`" + name + "`.", "“" + name + "”", "„" + name + "“:",
		"('" + name + "')", "« " + name + " »", "acme/environment:prod–eu", "acme/environ\u00adment:prod\u2011eu",
	} {
		require.Equal(t, name, usertext.Word(text), "%q", text)
	}
	for _, text := range []string{"", name + ".", name + ":", "acme/*", `"`, `"` + name, name + " banana"} {
		require.Equal(t, text, usertext.Word(text))
	}
	require.Equal(t, "101038.15", usertext.Term(" 101038.15."))
}

func TestAnIDIsReadAsItIsPrinted(t *testing.T) {
	t.Parallel()
	const id = "01JFX3T6Z8Q5N2M7K4B9D0C1EA"
	for _, text := range []string{id, "01jfx3t6z8q5n2m7k4b9d0c1ea", id + ".", "(" + id + ")", " `" + id + "`, "} {
		require.Equal(t, id, usertext.ID(text))
	}
	require.Equal(t, id+" x", usertext.ID(id+" x"))
	require.Equal(t, "acme/custom:Name.", usertext.ID(" acme/custom:Name."))
}

func TestAHolderIsReadAsItIsPrinted(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"run:web-7": "run:web-7", "run web-7": "run:web-7", `run "web-7"`: "run:web-7", " Run:web-7. ": "run:web-7", "“run:web-7”,": "run:web-7",
		"run": "run", "": "", `"run:v1."`: "run:v1.", "run:build (linux) – eu": "run:build (linux) – eu", "run:(a)": "run:(a)",
		`person "person:oncall-1"`: "person:oncall-1", "person:oncall-1": "person:oncall-1",
	} {
		require.Equal(t, want, usertext.Holder(text), text)
	}
}

func TestNumbers(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{
		"0": 0, "000": 0, "010": 10, "0089": 89, "+7": 7, "-07": -7, "−7": -7, " 42\r": 42, "42.": 42, "2.0": 2, "0x1F": 31, "0o17": 15,
		"1_000": 1000, "1,000": 1000, "1\u202f000": 1000, "1'000": 1000, "1,210,214": 1210214, "1.000.000": 1000000,
	} {
		got, err := usertext.Int(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{"", "many", "1,5", "2.5", "1,00", "0,100", "1 2", "12 jobs", "1,000.000", "1.500", "99999999999999999999"} {
		_, err := usertext.Int(text)
		require.ErrorIs(t, err, usertext.ErrNotWhole, text)
	}
	_, err := usertext.Int("1.000")
	require.ErrorContains(t, err, "can mean 1000 or 1:")
}

func FuzzTyped(f *testing.F) {
	for _, text := range []string{"“a–b”.", "1,000", `run "x"`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = usertext.ID(text), usertext.Holder(text)
		if digits, err := usertext.Digits(text); err == nil {
			require.Regexp(t, `^(0|-?[1-9]\d*)$`, digits)
		}
	})
}
