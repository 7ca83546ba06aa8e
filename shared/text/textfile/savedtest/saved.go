package savedtest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

// Ways returns the bytes of text by the name of each way to save it. The text has LF as its line end.
func Ways(t testing.TB, text string) map[string][]byte {
	t.Helper()
	as := func(e encoding.Encoding, text string) []byte {
		raw, err := e.NewEncoder().Bytes([]byte(text))
		require.NoError(t, err)
		return raw
	}
	windows := strings.ReplaceAll(text, "\n", "\r\n")
	return map[string][]byte{
		"UTF-8":                  []byte(text),
		"CRLF":                   []byte(windows),
		"CR":                     []byte(strings.ReplaceAll(text, "\n", "\r")),
		"CR CR LF":               []byte(strings.ReplaceAll(text, "\n", "\r\r\n")),
		"blank lines at the end": []byte(windows + "\r\n\r\n"),
		"UTF-8 with a mark":      as(unicode.UTF8BOM, windows),
		"UTF-16LE with a mark":   as(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), windows),
		"UTF-16BE with a mark":   as(unicode.UTF16(unicode.BigEndian, unicode.UseBOM), text),
	}
}

// Files writes the Ways of a text to files, and returns their paths.
func Files(t testing.TB, text string) map[string]string {
	t.Helper()
	dir, paths := t.TempDir(), map[string]string{}
	for way, raw := range Ways(t, text) {
		paths[way] = filepath.Join(dir, way)
		require.NoError(t, os.WriteFile(paths[way], raw, 0o600))
	}
	return paths
}
