package textfile_test

import (
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/textfile"
	"github.com/forgeyard/concurrency/shared/text/textfile/savedtest"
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
		"secret\n\xff\xfeb\x00":            "line 2 is not UTF-8",
		"secret café\r\rcaf\xe9\n":         "line 3 is not UTF-8",
		"secret\n\xef\xf0\xe8\xe2\xe5\xf2": "line 2 is not UTF-8",
		"secret\x81":                       "line 1 is not UTF-8",
		"\ufeffsecret\nM\xfcller":          "line 2 is not UTF-8",
		"a\x00:\x00":                       "line 1 has a zero byte",
		"\xff\xfea\x00\n\x00\x3d\xd8a\x00": "line 2 has a broken character of UTF-16",
		"\xff\xfea\x00b":                   "line 1 has a broken character of UTF-16",
	} {
		path := filepath.Join(t.TempDir(), "file")
		require.NoError(t, os.WriteFile(path, []byte(raw), 0o600))
		_, err := textfile.Read(path)
		require.ErrorContains(t, err, path+": "+want, "%q", raw)
		require.ErrorContains(t, err, "save it as UTF-8")
		require.NotContains(t, err.Error(), "secret")
	}
}

const block = "-----BEGIN PRIVATE KEY-----\nc2Vj\ncmV0\n-----END PRIVATE KEY-----\n"

func TestPEMIsReadAsItWasSavedOrPasted(t *testing.T) {
	t.Parallel()
	all := savedtest.Ways(t, block+block)
	all["indented"] = []byte(strings.ReplaceAll("\n"+block+block, "\n", " \n\u00a0\t"))
	all["from a web page"] = []byte(strings.NewReplacer("-----", "—–", " ", "\u00a0").Replace(block + block))
	all["joined"] = []byte("\ufeff" + block + "\ufeff" + block)
	all["added by PowerShell"] = append([]byte(block), savedtest.Ways(t, block)["UTF-16LE with a mark"]...)
	all["comments in two encodings"] = []byte("# é\n" + block + "# \xe9\n" + block)
	for way, raw := range all {
		rest := textfile.PEM(raw)
		for range 2 {
			var got *pem.Block
			got, rest = pem.Decode(rest)
			require.NotNil(t, got, way)
			require.Equal(t, "secret", string(got.Bytes), way)
		}
	}
}

func TestAFileWithoutPEMSaysWhatItHas(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]string{
		"\r\n" + block[:36]: "the PEM block in line 2 is damaged", "\x30\x82\x01\x00": "is binary", "c2Vj\n": "has no line that begins with -----BEGIN",
	} {
		path := filepath.Join(t.TempDir(), "file")
		require.NoError(t, os.WriteFile(path, []byte(raw), 0o600))
		_, err := textfile.ReadPEM(path)
		require.ErrorContains(t, err, path+": "+want)
		require.NotContains(t, err.Error(), "c2Vj")
	}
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
