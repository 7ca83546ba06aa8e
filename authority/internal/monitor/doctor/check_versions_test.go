package doctor

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// pseudoVersionOf returns what the programs of a release before 0.4 report.
func pseudoVersionOf(t *testing.T, version string) string {
	t.Helper()
	list, err := os.ReadFile("../../../../shared/buildinfo/releases.txt")
	require.NoError(t, err)
	line := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(version) + ` (\w{12})`).FindSubmatch(list)
	require.NotNil(t, line, version)
	return "v0.0.0-20261226105347-" + string(line[1])
}

func TestWithCommand_ComparesAPseudoVersionByItsRelease(t *testing.T) {
	t.Parallel()
	findings := func(version string) []Finding {
		r := Report{Checks: []Result{{ID: versionsCheck}}, Replicas: []Replica{{Software: "forgeyard-authority/v0.4.0 (5c1e07a431b2)", This: true}}}
		return r.WithCommand("forgeyard/" + version).Checks[0].Findings
	}
	require.Empty(t, findings(pseudoVersionOf(t, "0.3.0")))
	require.Empty(t, findings("v0.0.0-20261228000000-aaaaaaaaaaaa"), "a commit that is no release")

	tooOld := findings(pseudoVersionOf(t, "0.2.0"))
	require.Len(t, tooOld, 1)
	require.Regexp(t, `forgeyard/v0\.2\.0 .* more than one release older`, tooOld[0].Evidence)
}
