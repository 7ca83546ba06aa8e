package conffile_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/conffile"
)

// YAML reads 0042 as the number 34, 1.10 as 1.1 and 2026-12-01 as a time.
func TestATextStaysAsItWasTyped(t *testing.T) {
	t.Parallel()
	for _, given := range []string{"0042", "1.10", "1e3", "0x1F", "12_000", "true", "2026-12-01", "'0042'", `"1"`, ".inf"} {
		var c config
		text := "node: " + given + "\naddresses: [" + given + "]\nproviders: [{name: " + given + "}]\nmax: 0042\n"
		require.NoError(t, conffile.Load(&c, conffile.Sources{Path: file(t, text)}))
		want := given
		if given[0] == '\'' || given[0] == '"' {
			want = given[1 : len(given)-1]
		}
		require.Equal(t, config{Node: want, Addresses: []string{want}, Providers: []provider{{Name: want}}, Max: 42}, c)
	}
}

func TestAnAnchorIsATextWhereATextIsWanted(t *testing.T) {
	t.Parallel()
	var c config
	require.NoError(t, conffile.Load(&c, conffile.Sources{Path: file(t, "max: &n 007\nnode: *n\n")}))
	require.Equal(t, config{Node: "007", Max: 7}, c)
}

func TestAnEmptyValueKeepsTheDefault(t *testing.T) {
	t.Parallel()
	c := config{Node: "default"}
	require.NoError(t, conffile.Load(&c, conffile.Sources{Path: file(t, "node:\n")}))
	require.Equal(t, "default", c.Node)
}

func TestNullIsATextWhereNoValueCanBeLeftOut(t *testing.T) {
	t.Parallel()
	var c config
	require.NoError(t, conffile.Parse(&c, []byte("node: null\naddresses: [~, NULL]\nproviders: [{name: Null, url: null}]\nmax: null\n")))
	require.Equal(t, config{Node: "null", Addresses: []string{"~", "NULL"}, Providers: []provider{{Name: "Null"}}}, c)
}

func TestKeysOfMapsAndMergedValuesStayTexts(t *testing.T) {
	t.Parallel()
	var c struct {
		Headers map[string]string `config:"headers"`
		Of      provider          `config:"of"`
	}
	require.NoError(t, conffile.Parse(&c, []byte("headers: {0042: 2022-11-28, true: 1.10, null: null}\nof: {<<: [{name: 007}], url: 1e3}\n")))
	require.Equal(t, map[string]string{"0042": "2022-11-28", "true": "1.10", "null": "null"}, c.Headers)
	require.Equal(t, provider{"007", "1e3"}, c.Of)
}

func TestANumberIsDecimal(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{"010": 10, "089": 89, "1_000": 1000, "1,000": 1000, "1 000": 1000, "0x10": 16, "2.0": 2} {
		var inFile, inEnv config
		require.NoError(t, conffile.Parse(&inFile, []byte("max: "+text)))
		require.NoError(t, conffile.Load(&inEnv, conffile.Sources{EnvPrefix: "FY", Environ: []string{"FY_MAX=" + text + "\r"}}))
		require.Equal(t, []int{want, want}, []int{inFile.Max, inEnv.Max}, text)
	}
	var c config
	require.NoError(t, conffile.Parse(&c, []byte("max: 1.048576e+06")))
	require.Equal(t, 1<<20, c.Max)
	require.EqualError(t, conffile.Parse(&c, []byte("max: 2.5")), `line 1: max: "2.5": must be a whole number`)
	require.ErrorContains(t, conffile.Parse(&c, []byte("max: 1.000")), `line 1: max: "1.000": can mean 1000 or 1`)
}

// Only one document is read, so a second one would silently have no effect.
func TestASecondDocumentIsRefusedByItsLine(t *testing.T) {
	t.Parallel()
	for text, line := range map[string]string{
		"node: a\n---\nmax: 1\n": "line 3: a second", "node: a\n---\n\n# more\nmax: 1\n": "line 5: a second", "---\nnode: a\n...\n---\n- b\n": "line 5: a second",
	} {
		var c config
		path := file(t, text)
		err := conffile.Load(&c, conffile.Sources{Path: path})
		require.ErrorContains(t, err, path)
		require.ErrorContains(t, err, line)
		require.ErrorContains(t, conffile.Parse(&c, []byte(text)), line)
	}
	for _, text := range []string{"---\nnode: a\n", "node: a\n---\n", "node: a\n---\n# nothing\n", "# nothing\n---\nnode: a\n...\n"} {
		var c config
		require.NoError(t, conffile.Load(&c, conffile.Sources{Path: file(t, text)}))
		require.Equal(t, "a", c.Node)
	}
}
