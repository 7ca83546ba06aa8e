package textfile_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/textfile"
	"github.com/forgeyard/concurrency/shared/textfile/savedtest"
)

func TestEveryWayToSaveGivesTheSameText(t *testing.T) {
	t.Parallel()
	const want = "# Größe – “groß” 5 €\nname: café\n\n  end"
	for way, path := range savedtest.Files(t, want) {
		got, err := textfile.Read(path)
		require.NoError(t, err, way)
		require.Equal(t, want, strings.TrimRight(string(got), "\n"), way)
	}
	for raw, want := range map[string]string{
		"":                                  "",
		"\xff\xfe":                          "",
		"\xff\xfe\x3d\xd8\x80\xde":          "🚀",
		"\xff\xfea\x00\n":                   "a",
		"\ufeffa\r\n\ufeffb\r\n\x1a":        "a\nb\n",
		"имя: 名前\n":                         "имя: 名前\n",
		"\xff\xfe\xff\xfea\x00\r\x00\n\x00": "a\n",
	} {
		got, err := textfile.Text([]byte(raw))
		require.NoError(t, err, "%q", raw)
		require.Equal(t, want, string(got), "%q", raw)
	}
}

func TestWhatNeedsAGuessIsRefusedWithItsLine(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]string{
		"secret\r\nb\x00:\x00 \x00":        "line 2 has a zero byte",
		"secret\n\xff\xfeb\x00":            "line 2 has a zero byte",
		"secret café\r\rcaf\xe9\n":         "line 3 is not UTF-8, although other parts",
		"secret\n\xef\xf0\xe8\xe2\xe5\xf2": "line 2 is neither UTF-8, UTF-16 nor Windows-1252",
		"secret\x81":                       "line 1 is neither",
		"\xff\xfea\x00\n\x00\x3d\xd8a\x00": "line 2 has a broken character of UTF-16",
		"\xff\xfea\x00b":                   "line 1 has a broken character of UTF-16",
	} {
		path := filepath.Join(t.TempDir(), "file")
		require.NoError(t, os.WriteFile(path, []byte(raw), 0o600))
		_, err := textfile.Read(path)
		require.ErrorContains(t, err, path+": "+want, "%q", raw)
		require.ErrorContains(t, err, "save the text as UTF-8")
		require.NotContains(t, err.Error(), "secret")
	}
}

func TestLinesLoseTheBlanksAroundThem(t *testing.T) {
	t.Parallel()
	require.Equal(t, "a b\n\nc\n", string(textfile.TrimLines([]byte("\u00a0 a\u00a0b\t\n \n\u200bc \n"))))
}

func FuzzText(f *testing.F) {
	for _, raw := range savedtest.Ways(f, "a: é\n") {
		f.Add(raw)
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		if text, err := textfile.Text(raw); err == nil {
			require.True(t, utf8.Valid(text))
			require.False(t, strings.ContainsAny(string(text), "\r\x00"))
		}
	})
}
