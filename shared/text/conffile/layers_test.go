package conffile_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/conffile"
)

type layered struct {
	Session   session           `config:"session"`
	Spare     session           `config:"spare"`
	Addresses []string          `config:"addresses"`
	Labels    map[string]string `config:"labels"`
	Max       int               `config:"max"`
}

func loadLayered(t *testing.T, text string, environ ...string) (layered, error) {
	c := layered{Session: session{TTL: time.Second, Grace: time.Minute}}
	err := conffile.Load(&c, conffile.Sources{Path: file(t, text), EnvPrefix: "FY", Environ: environ})
	return c, err
}

func TestLoad_AVariableChangesOnlyItsOwnKey(t *testing.T) {
	t.Parallel()
	for text, grace := range map[string]time.Duration{
		"session: {ttl: 7s, kill_grace: 2s}":                     2 * time.Second,
		"spare: &s {ttl: 7s, kill_grace: 2s}\nsession: *s":       2 * time.Second,
		"spare: &s {ttl: 7s}\nsession: {<<: *s, kill_grace: 2s}": 2 * time.Second,
		"session: {}":   time.Minute,
		"session: null": time.Minute,
		"session: 5":    time.Minute, // the variable makes it a section
		"":              time.Minute,
	} {
		c, err := loadLayered(t, text, "FY_SESSION_TTL=8s")
		require.NoError(t, err, text)
		require.Equal(t, session{TTL: 8 * time.Second, Grace: grace}, c.Session, text)
		require.NotEqual(t, 8*time.Second, c.Spare.TTL, "an anchor is not changed through its alias: %s", text)
	}
}

func TestLoad_AVariableReplacesAWholeList(t *testing.T) {
	t.Parallel()
	for variable, want := range map[string][]string{"FY_ADDRESSES=c": {"c"}, "FY_ADDRESSES=": {}} {
		c, err := loadLayered(t, "addresses: [a, b]", variable)
		require.NoError(t, err)
		require.Equal(t, want, c.Addresses)
	}
}

func TestLoad_KeepsTheKeysOfAMapAsTheyWereTyped(t *testing.T) {
	t.Parallel()
	c, err := loadLayered(t, "labels: {a.b: dot, A: upper, a: lower, 007: number, true: word}")
	require.NoError(t, err)
	require.Equal(t, map[string]string{"a.b": "dot", "A": "upper", "a": "lower", "007": "number", "true": "word"}, c.Labels)
}

func TestLoad_ReportsAnOddKeyOrValueAndNothingElse(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"session.ttl: 7s":             "unknown key: session.ttl",
		"Max: 1":                      "unknown key: Max",
		"session: {1: a}":             "session: unknown key: 1",
		"session: {null: a}":          "session: unknown key: null",
		"session: {ttl: 1s, ttl: 2s}": `"ttl" already defined`,
		`max: "5"`:                    "write 5, without quotes",
	} {
		_, err := loadLayered(t, text)
		require.ErrorContains(t, err, want, text)
		require.NotContains(t, err.Error(), "\n", text)
	}
}

// YAML gives such a section another type. The variable must not replace it, and hide its other problems.
func TestLoad_AVariableKeepsASectionWithANumberAsKey(t *testing.T) {
	t.Parallel()
	_, err := loadLayered(t, "session: {1: a, kill_grace: soon}", "FY_SESSION_TTL=8s")
	require.ErrorContains(t, err, "session.kill_grace")
}
