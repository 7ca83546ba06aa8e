package mutants

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"slices"
)

// Without is the variable of the environment that names the guard which a program built with
// Switches runs without.
const Without = "FORGEYARD_WITHOUT_GUARD"

// Switches is like Guard.Overlay, for many guards with one compilation. Each function with a guard
// begins with a copy of itself that lacks it, and that runs if Without has the guard's name.
func Switches(root, dir string, guards []Guard) (string, error) {
	byFile := map[string][]Guard{}
	for _, g := range guards {
		byFile[g.File] = append(byFile[g.File], g)
	}
	files := map[string]string{}
	var problems []error
	for file, guards := range byFile {
		text, pkg, err := withSwitches(root, guards)
		if err != nil {
			problems = append(problems, err)
			continue
		}
		files[file] = text
		files[path.Join(path.Dir(file), "withoutguard.go")] = fmt.Sprintf("package %s\nimport \"os\"\nvar withoutGuard = os.Getenv(%q)\n", pkg, Without)
	}
	if err := errors.Join(problems...); err != nil {
		return "", err
	}
	return writeOverlay(root, dir, files)
}

// withSwitches returns the new text of the one file that has these guards, and its package.
func withSwitches(root string, guards []Guard) (text, pkg string, err error) {
	copies := map[int]string{} // by the place where the function begins
	for _, g := range guards {
		var end int
		if text, end, err = g.find(root); err != nil {
			return "", "", err
		}
		file, err := parser.ParseFile(token.NewFileSet(), g.File, text, parser.SkipObjectResolution)
		if err != nil {
			return "", "", err
		}
		f := functionAt(file, end)
		if f == nil {
			return "", "", fmt.Errorf("remove guard %q: its text must be in a function", g.Name)
		}
		pkg = file.Name.Name
		copies[offset(f.Body.Lbrace)+1] += g.copyOf(f, text)
	}
	for _, at := range slices.Backward(slices.Sorted(maps.Keys(copies))) {
		text = text[:at] + copies[at] + text[at:]
	}
	return text, pkg, nil
}

func functionAt(file *ast.File, at int) *ast.FuncDecl {
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && offset(f.Pos()) < at && at <= offset(f.End()) {
			return f
		}
	}
	return nil
}

// copyOf returns the statement that runs f without the guard.
func (g Guard) copyOf(f *ast.FuncDecl, text string) string {
	resultsAndBody := g.remove(text[:offset(f.End())])[offset(f.Type.Params.End()):]
	if f.Type.Results == nil {
		return fmt.Sprintf("if withoutGuard == %q { func()%s(); return };", g.Name, resultsAndBody)
	}
	return fmt.Sprintf("if withoutGuard == %q { return func()%s() };", g.Name, resultsAndBody)
}

// offset is for the first file of a token.FileSet, whose positions begin with 1.
func offset(p token.Pos) int { return int(p) - 1 }
