package referencetest

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The default of session.grace is 0, so a configuration without the key loses its jobs in a usual failover.
func TestSidecarConfigurations_HaveAGrace(t *testing.T) {
	t.Parallel()
	namesAuthority := regexp.MustCompile(`(?m)^ *authority:.*\n( *#.*\n)* +addresses:`)
	hasGrace := regexp.MustCompile(`(?m)^ +grace: [1-9]`)
	tree := os.DirFS("../..")
	var found []string
	check := func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		text, err := fs.ReadFile(tree, path)
		for block := range strings.SplitSeq(string(text), "```") {
			if namesAuthority.MatchString(block) {
				found = append(found, path)
				assert.Regexp(t, hasGrace, block, path)
			}
		}
		return err
	}
	for _, root := range []string{"README.md", "docs", "deploy", "sidecar/internal/setup"} {
		require.NoError(t, fs.WalkDir(tree, root, check))
	}
	require.Subset(t, found, []string{
		"docs/ci.md", "deploy/config/sidecar.yaml", "deploy/kubernetes/config.yaml", "deploy/kubernetes/controller/deployment.yaml",
		"deploy/packages/sidecar/sidecar.yaml", "sidecar/internal/setup/sidecar.yaml.tmpl",
	})
}
