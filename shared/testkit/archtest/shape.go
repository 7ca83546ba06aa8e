package archtest

import (
	"fmt"
	"go/ast"
	"path"
	"slices"
	"strings"
)

// Hard limits, not aims.
const (
	maxFileLines     = 600
	maxFunctionLines = 80
)

func checkPackageNames(t *Tree) []string {
	empty := []string{"util", "utils", "common", "helper", "helpers", "misc", "types", "models", "lib", "base"}
	var out []string
	for _, p := range t.Packages {
		if slices.Contains(empty, p.Name) || slices.Contains(empty, path.Base(p.Path)) {
			out = append(out, fmt.Sprintf("%s: package %s says nothing", p.Path, p.Name))
		}
	}
	return out
}

// checkPackageDocs: a doc.go with the package comment, in every package that has code.
func checkPackageDocs(t *Tree) []string {
	var out []string
	for _, p := range t.Packages {
		written, documented := false, false
		for f := range p.eachSourceFile {
			written = true
			if path.Base(f.Path) != "doc.go" || f.Syntax.Doc == nil {
				continue
			}
			text := f.Syntax.Doc.Text()
			documented = strings.HasPrefix(text, "Package "+p.Name+" ") || p.Name == "main" && text != ""
		}
		if written && !documented {
			out = append(out, fmt.Sprintf("%s: has no doc.go with a comment that starts %q", p.Path, "Package "+p.Name))
		}
	}
	return out
}

// checkFileAndFunctionSizes counts lines of files and of function bodies.
func checkFileAndFunctionSizes(t *Tree) []string {
	var out []string
	for _, p := range t.Packages {
		for _, f := range p.Files {
			if f.Generated {
				continue
			}
			if f.Lines > maxFileLines {
				out = append(out, fmt.Sprintf("%s: %d lines, at most %d", f.Path, f.Lines, maxFileLines))
			}
			for _, d := range f.Syntax.Decls {
				if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil {
					out = append(out, t.checkFunctionLength(f, fn)...)
				}
			}
		}
	}
	return out
}

// checkFunctionLength counts a composite literal as one line, so that the limit is no reason to pack its fields.
func (t *Tree) checkFunctionLength(f *File, fn *ast.FuncDecl) []string {
	lines := t.countLines(fn.Body)
	ast.Inspect(fn.Body, func(n ast.Node) bool {
		if lit, ok := n.(*ast.CompositeLit); ok {
			lines -= t.countLines(lit) - 1
			return false
		}
		return true
	})
	if lines <= maxFunctionLines {
		return nil
	}
	return []string{fmt.Sprintf("%s: %s has %d lines, at most %d", t.formatPosition(f, fn), fn.Name.Name, lines, maxFunctionLines)}
}

func (t *Tree) countLines(n ast.Node) int {
	return t.fset.Position(n.End()).Line - t.fset.Position(n.Pos()).Line + 1
}
