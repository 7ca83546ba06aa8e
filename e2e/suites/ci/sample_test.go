package ci_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func listSuites(t *testing.T) []string {
	t.Helper()
	entries, err := os.ReadDir("..")
	require.NoError(t, err)
	var suites []string
	for _, entry := range entries {
		suites = append(suites, entry.Name())
	}
	return suites
}

// readSample returns the tests of .ci/sample by suite.
func readSample(t *testing.T) map[string][]string {
	t.Helper()
	text, err := os.ReadFile(root + "/.ci/sample")
	require.NoError(t, err)
	sample := map[string][]string{}
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(line, "#") {
			continue
		}
		require.Len(t, words, 2, "a line has a suite and a test")
		require.True(t, strings.HasPrefix(line, words[0]), "make reads no indented line: %q", line)
		sample[words[0]] = append(sample[words[0]], words[1])
	}
	return sample
}

func readTests(t *testing.T, suite string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("..", suite, "*_test.go"))
	require.NoError(t, err)
	var all strings.Builder
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		all.Write(text)
	}
	return all.String()
}

// `go test -run` passes in silence if its pattern matches no test.
func TestSample_NamesTestsThatExist(t *testing.T) {
	t.Parallel()
	for suite, tests := range readSample(t) {
		source := readTests(t, suite)
		for _, test := range tests {
			exists := strings.Contains(source, "\nfunc "+test+"(t *testing.T)")
			require.True(t, exists, ".ci/sample names %s, which the suite %s lacks", test, suite)
		}
	}
}

func TestSample_HasEverySuite(t *testing.T) {
	t.Parallel()
	leftOut := map[string]string{
		"clients":  "it needs a long installation",
		"kernel":   "it needs QEMU and a kernel, and over a minute of CPU time",
		"packages": "it builds and installs packages",
		"scale":    "it has only benchmarks",
		"slowness": "its cells wait longer than the grace",
	}
	sample := readSample(t)
	for _, suite := range listSuites(t) {
		if leftOut[suite] == "" {
			require.NotEmpty(t, sample[suite], "add a test of the suite %s to .ci/sample", suite)
		}
	}
}
