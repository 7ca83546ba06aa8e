package safetext_test

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// escaped gives for each text what Visible makes of it.
func escaped() map[string]string {
	return map[string]string{
		"a\nb\r\tc":                   `a\nb\r\tc`,
		"\x1b[2J\x7f\u009b":           `\x1b[2J\x7f\u009b`,
		"a\u202eb\u2066c\u2028":       `a\u202eb\u2066c\u2028`,
		"a\u200b\u00ad\ufeff\u3164":   `a\u200b\u00ad\ufeff\u3164`,
		"a\ufe0f\U000e0041\U000e0100": `a\ufe0f\U000e0041\U000e0100`,
		"\u2800\ufe0f":                `\u2800\ufe0f`,
		"ad\u200cmin\u200d":           `ad\u200cmin\u200d`,
		"👩\u200dx":                    "👩" + `\u200dx`,
		"🏴\U000e0067\U000e007f":       "🏴" + `\U000e0067\U000e007f`,
		"ب\u200e\u061c":               "ب" + `\u200e\u061c`,
		"caf\xe9":                     `caf\xe9`,
		" \u00a0::error::x":           " \u00a0" + `\x3a:error::x`,
		"x ##[error]y ###vso[task.a]": `x ##\x5berror]y ###vso\x5btask.a]`,
		"##teamcity[buildStop]":       `##teamcity\x5bbuildStop]`,
		"--- done":                    `\x2d-- done`,
		"section_start:1:a\r\x1b[0Kb": `section_start:1:a\r\x1b[0Kb`,
	}
}

func TestVisibleEscapesOnlyWhatCouldAct(t *testing.T) {
	t.Parallel()
	for text, want := range escaped() {
		require.Equal(t, want, safetext.Visible(text))
	}
	for _, text := range []string{
		"", "acme/environment:prod", "Größe 日本語\u3000שלום e\u0301", "\u26a0\ufe0f see #12 [a]", `C:\new`, "::1", "std::move", "a --- b", "--force", "\ufffd",
	} {
		require.Equal(t, text, safetext.Visible(text))
	}
}

// acts is written from the parsers of the CI systems and from Unicode's categories, and shares no
// code with the package.
var acts = regexp.MustCompile(`[\p{Cc}\p{Co}\p{Zl}\p{Zp}\x{3164}\x{115f}]|[^\P{Cf}\x{200c}\x{200d}\x{e0061}-\x{e007f}]|` +
	`(^|[ -~])[\x{200c}\x{200d}]($|[ -~])|(^|[ -~])[\x{e0061}-\x{e01ef}]|^\p{Zs}*::[a-z]|##(vso|teamcity)?\[|^(---|\+\+\+|~~~|\^\^\^) `)

func FuzzVisible(f *testing.F) {
	for text := range escaped() {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		shown := safetext.Visible(text)
		require.True(t, utf8.ValidString(shown))
		require.NotRegexp(t, acts, shown)
		require.Equal(t, shown, safetext.Visible(shown))
	})
}

func FuzzJSON(f *testing.F) {
	for text := range escaped() {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		raw, err := json.MarshalIndent(map[string][]string{text: {text}}, "", " ")
		require.NoError(t, err)
		shown := string(safetext.JSON(raw))
		require.JSONEq(t, string(raw), shown)
		for line := range strings.SplitSeq(shown, "\n") {
			require.NotRegexp(t, acts, line)
		}
	})
}

func TestLinesKeepsTheLayoutAndNothingElse(t *testing.T) {
	t.Parallel()
	require.Equal(t, "2 problems:\n\ta\\x1b[2J\n\t\\x3a:error::b", safetext.Lines("2 problems:\n\ta\x1b[2J\n\t::error::b"))
}

func TestVisible_KeepsSpelling(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"Persian":           "علی\u200cرضا",
		"Persian suffix":    "PDF\u200cها",
		"Sinhala":           "ශ්\u200dරී",
		"Malayalam ending":  "അവന്\u200d",
		"Japanese variant":  "葛\U000e0100城",
		"profession":        "👩🏽\u200d💻",
		"selector and join": "🏳\ufe0f\u200d🌈",
		"keycap":            "1\ufe0f\u20e3",
		"flag of Wales":     "🏴\U000e0067\U000e0062\U000e0077\U000e006c\U000e0073\U000e007f",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, text, safetext.Visible(text))
			require.Equal(t, text, string(safetext.JSON([]byte(text))))
			require.Equal(t, text+"?", safetext.ReplaceHidden(text+"\u202e", '?'))
		})
	}
}

func TestUnescape_UndoesOnlyTheEscapesOfNames(t *testing.T) {
	t.Parallel()
	for printed, want := range map[string]string{
		`a\u202eb`:     "a\u202eb",
		`\U000e0001\`:  "\U000e0001\\",
		`\x1b[0m`:      `\x1b[0m`,
		`\xff`:         `\xff`,
		`C:\users\new`: `C:\users\new`,
		"Müller":       "Müller",
	} {
		t.Run(printed, func(t *testing.T) {
			require.Equal(t, want, safetext.Unescape(printed))
		})
	}
}
