package archtest_test

import (
	"fmt"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPromisedNames_Exist(t *testing.T) {
	t.Parallel()
	list, err := os.ReadFile("testdata/promised.txt")
	require.NoError(t, err)
	var imports, uses strings.Builder
	isImported := map[string]bool{}
	for line := range strings.Lines(string(list)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		folder, use, _ := strings.Cut(line, " ")
		name := path.Base(folder)
		if !isImported[folder] {
			fmt.Fprintf(&imports, "import %s %q\n", name, "github.com/forgeyard/concurrency/"+folder)
		}
		isImported[folder] = true
		uses.WriteString(formatUse(name, use))
	}
	compile(t, "promised.txt", "package promised\n"+imports.String()+uses.String())
}

// formatUse returns a declaration that compiles only if the name exists, such as "type Hold" or "func Hold.Release".
func formatUse(pkg, kindAndName string) string {
	kind, name, _ := strings.Cut(strings.TrimSpace(kindAndName), " ")
	owner, member, isMember := strings.Cut(name, ".")
	switch {
	case isMember:
		return fmt.Sprintf("func _() { var v %s.%s; _ = v.%s }\n", pkg, owner, member)
	case kind == "type":
		return fmt.Sprintf("type _ %s.%s\n", pkg, name)
	}
	return fmt.Sprintf("%s _ = %s.%s\n", strings.Replace(kind, "func", "var", 1), pkg, name)
}
