package conffile_test

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/conffile"
)

func TestAProblemOfTheFileHasItsLine(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"max: 1\nsesion:\n  ttl: 3s\n":                  "line 2: unknown key: sesion; did you mean session?",
		"Node: a\n":                                     "line 1: unknown key: Node; did you mean node?",
		"session:\n  kill-grace: 3s\n":                  "line 2: session: unknown key: kill-grace; did you mean kill_grace?",
		"session:\n  colour: red\n":                     "line 2: session: unknown key: colour; must be one of ttl, kill_grace",
		"session: {1: a}\n":                             "line 1: session: unknown key: 1; must be one of ttl, kill_grace",
		"providers:\n- name: a\n  uri: b\n":             "line 3: providers[0]: unknown key: uri; did you mean url?",
		"node: [a]\n":                                   "line 1: node: must be a text, not a list",
		"max: 1\naddresses: a\n":                        "line 2: addresses: must be a list, not a single value",
		"session: 3s\n":                                 "line 1: session: must be a section with the keys ttl, kill_grace, not a single value",
		"session:\n  ttl:\n  - 3s\n":                    "line 2: session.ttl: must be a duration with a unit, such as 15s, not a list",
		"session:\n  ttl: 15\n":                         "line 2: session.ttl: \"15\": must be a duration with a unit, such as 15s, 15m or 15h",
		"max: true\n":                                   "line 1: max: true: must be a whole number",
		"strict: 1\n":                                   "line 1: strict: 1: must be true or false",
		"providers:\n- &p {name: a, ur: b}\n- {<<: *p}": "line 2: providers[0]: unknown key: ur; did you mean url?",
		"- a\n": "line 1: must be a section with the keys node, session, addresses, providers, strict, max, not a list",
	} {
		var c config
		path := file(t, text)
		err := conffile.Load(&c, conffile.Sources{Path: path})
		require.ErrorContains(t, err, path, text)
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, conffile.Parse(&c, []byte(text)), want)
	}
}

func TestProblemsStandInTheOrderOfTheFile(t *testing.T) {
	t.Parallel()
	var c config
	err := conffile.Parse(&c, []byte("max: a\nnodde: b\nstrict: c\nsesion: {}\n"))
	require.Equal(t, []string{
		`line 1: max: "a": must be a whole number`, "line 2: unknown key: nodde; did you mean node?",
		`line 3: strict: "c": must be true or false`, "line 4: unknown key: sesion; did you mean session?",
	}, strings.Split(err.Error(), "\n"))
}

func TestAValueOfAFlagIsNotBlamedOnTheFile(t *testing.T) {
	t.Parallel()
	var c config
	fs := pflag.NewFlagSet("t", pflag.ContinueOnError)
	fs.String("max", "", "")
	require.NoError(t, fs.Parse([]string{"--max=many"}))
	err := conffile.Load(&c, conffile.Sources{Path: file(t, "max: 1\n"), Flags: fs})
	require.EqualError(t, err, `configuration: max: "many": must be a whole number`)
}

func TestMergedKeysAreKnown(t *testing.T) {
	t.Parallel()
	var c config
	require.NoError(t, conffile.Parse(&c, []byte("providers:\n- &a {name: a, url: b}\n- &b {name: c}\n- {<<: [*b, *a]}\n- {<<: *a, name: d}\n")))
	require.Equal(t, []provider{{"a", "b"}, {"c", ""}, {"c", "b"}, {"d", "b"}}, c.Providers)
}
