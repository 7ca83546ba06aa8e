package archtest_test

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/archtest"
)

func TestReadmeOfAFolder_ShowsItsTree(t *testing.T) {
	t.Parallel()
	tree := loadRepository(t)
	for _, top := range []string{"authority", "sidecar", "shared"} {
		t.Run(top, func(t *testing.T) {
			page, err := os.ReadFile(filepath.Join("../../..", top, "README.md"))
			require.NoError(t, err)
			shown := map[string]bool{}
			for _, name := range regexp.MustCompile(`[a-z]+/`).FindAllString(archtest.CodeBlocks(string(page), "")[0], -1) {
				shown[path.Clean(name)] = true
			}

			existing := map[string]bool{"python": true} // it is no Go package
			for _, p := range tree.Packages {
				below, isBelow := strings.CutPrefix(p.Path, top+"/")
				if !isBelow {
					continue
				}
				first, _, _ := strings.Cut(strings.TrimPrefix(below, "internal/"), "/")
				assert.True(t, shown[first], "the page lacks the folder of %s", p.Path)
				for name := range strings.SplitSeq(below, "/") {
					existing[name] = true
				}
			}
			for name := range shown {
				assert.True(t, existing[name], "the page has %s/, and the tree does not", name)
			}
		})
	}
}
