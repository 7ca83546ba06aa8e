package conffile_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/text/textfile/savedtest"
)

const sample = `# Größe
node: "café" # it's a name
session:
    ttl: 1h30
    kill_grace: 1d
addresses: ["a:1", "b:2"]
providers:
    - name: git
      url: "http://x/#it's"
max: 3
`

func TestAFileMeansTheSameHoweverItWasSaved(t *testing.T) {
	t.Parallel()
	want := config{
		Node:      "café",
		Session:   session{90 * time.Minute, 24 * time.Hour},
		Addresses: []string{"a:1", "b:2"},
		Providers: []provider{{"git", "http://x/#it's"}},
		Max:       3,
	}
	for edit, text := range map[string]string{
		"none":                  sample,
		"no-break spaces":       strings.ReplaceAll(sample, " ", "\u00a0"),
		"blanks at line ends":   strings.ReplaceAll(sample, "\n", "\u00a0 \t\n"),
		"tabs":                  strings.ReplaceAll(sample, "    ", "\t"),
		"tabs after colons":     strings.ReplaceAll(sample, ": ", ":\t"),
		"a typographic dash":    strings.ReplaceAll(sample, "- ", "– "),
		"typographic quotes":    strings.NewReplacer(` "`, " “", `["`, "[“", `"`, "”").Replace(sample),
		"the quotes of Germany": strings.NewReplacer(` "`, " „", `["`, "[„", `"`, "“").Replace(sample),
	} {
		for way, path := range savedtest.Files(t, text) {
			var c config
			require.NoError(t, conffile.Load(&c, conffile.Sources{Path: path}), "%s, %s", edit, way)
			require.Equal(t, want, c, "%s, %s", edit, way)
		}
	}
}

func TestTheInsideOfAValueStays(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"a\u00a0b – “c”": "a\u00a0b – “c”", "“a” or “b”": "“a” or “b”", "'\u00a0“a”'": "\u00a0“a”", "\"a\n  “b”\"": "a “b”", "– a": "– a", "“a": "“a",
		"|\n  – “a”\n\n  b:\u00a0c\nmax:\u00a01": "– “a”\n\nb:\u00a0c\n", "|\n  a\n  \tb\n": "a\n\tb\n",
		"a\n  – b\n\n  “c”\n  [d\nmax:\u00a01": "a – b\n“c” [d", "\n  a\n  “b”\n  # c\nmax:\u00a01": "a “b”",
	} {
		var c config
		require.NoError(t, conffile.Parse(&c, []byte("node: "+text)), text)
		require.Equal(t, want, c.Node)
	}
}

func TestWhatNeedsAGuessIsRefusedByFileAndLine(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"node: café\nmax: caf\xe9\n":         "line 2 is not UTF-8",
		"```yaml\nnode: a\n```\n":            "line 1 has the ``` of a Markdown page",
		"# a: *\naddresses: [a, *]\n":        "line 2 has a value that begins with *: put it in quotes",
		"node: @a\n":                         "line 1 has a value that begins with @",
		"node: a\r\nm\x00a\x00x\x00":         "line 2 has a zero byte",
		"max: 1\na:\n  b:\n\tc: 1\n":         "line 4 is indented with a tab, whose width is not clear: use spaces",
		"session:\n\tttl: 3s\nnode: [a\n":    "did not find expected ',' or ']'",
		"max: 1\r\n\r\nsesion:\r\n\tttl: 3s": "line 3: unknown key: sesion",
	} {
		var c config
		path := file(t, text)
		err := conffile.Load(&c, conffile.Sources{Path: path})
		require.ErrorContains(t, err, path)
		require.ErrorContains(t, err, want)
	}
}

func FuzzPlainYAML(f *testing.F) {
	f.Add([]byte(sample))
	f.Add([]byte("a:\u00a0[“b”, {c: d}]\ne:\n\t– |\n\t  f\n"))
	f.Fuzz(func(_ *testing.T, text []byte) { _ = conffile.Parse(&config{}, text) })
}
