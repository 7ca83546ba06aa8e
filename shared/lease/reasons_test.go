package lease_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func TestReasons_HasARowForEachConstant(t *testing.T) {
	t.Parallel()
	var declared []lease.Reason
	for _, top := range []string{"../../authority", "../../shared", "../../sidecar"} {
		for _, value := range readConstants(t, top, "lease.Reason") {
			declared = append(declared, lease.Reason(value))
		}
	}
	require.ElementsMatch(t, declared, slices.Collect(maps.Keys(lease.Reasons())), "each constant needs one row in reasons.go")
}

func TestReasons_NamesOnlyHoldReasonsThatExist(t *testing.T) {
	t.Parallel()
	declared := readConstants(t, "../../sidecar/ownership", "ownership.Reason")
	for reason, traits := range lease.Reasons() {
		require.Contains(t, declared, traits.HoldReason, reason)
	}
}

func TestReasons_AreAllInTheReference(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/reference/codes.md")
	require.NoError(t, err)
	var missing []lease.Reason
	for reason := range lease.Reasons() {
		isListed := strings.Contains(string(page), "`"+string(reason)+"`")
		if reason != lease.NoReason && !isListed {
			missing = append(missing, reason)
		}
	}
	require.Empty(t, missing, "list them in deploy/referencetest/templates/codes.tmpl, and run `make generate`")
}

// readConstants returns the values of all constants below dir that have a type, such as lease.Reason.
func readConstants(t *testing.T, dir, typeName string) (values []string) {
	packageName, shortName, _ := strings.Cut(typeName, ".")
	require.NoError(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		isSource := strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go")
		if err != nil || !isSource {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		wanted := typeName
		if file.Name.Name == packageName {
			wanted = shortName
		}
		values = append(values, findConstants(file, wanted)...)
		return nil
	}))
	return values
}

func findConstants(file *ast.File, typeName string) (values []string) {
	for node := range ast.Preorder(file) {
		decl, ok := node.(*ast.GenDecl)
		if !ok || decl.Tok != token.CONST {
			continue
		}
		for _, spec := range decl.Specs {
			constant := spec.(*ast.ValueSpec)
			if constant.Type != nil && types.ExprString(constant.Type) == typeName {
				values = append(values, strings.Trim(types.ExprString(constant.Values[0]), `"`))
			}
		}
	}
	return values
}
