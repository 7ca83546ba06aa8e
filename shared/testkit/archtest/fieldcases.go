package archtest

import (
	"fmt"
	"go/ast"
	"maps"
	"regexp"
	"slices"
	"strconv"
)

// caseInName matches the numbers in TestFC02_Late... and TestFC50_FC97_...
var caseInName = regexp.MustCompile(`FC(\d+)`)

// eachFunction yields the functions and methods that f declares, by name.
func (f *File) eachFunction(yield func(string, *ast.FuncDecl) bool) {
	for _, d := range f.Syntax.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && !yield(fn.Name.Name, fn) {
			return
		}
	}
}

// FieldCases maps each field case to the tests that name it, as file:line name.
func FieldCases(t *Tree) map[string][]string {
	out := map[string][]string{}
	for _, p := range t.Packages {
		for _, f := range p.Files {
			if !f.Test && !p.isTestHarness() {
				continue
			}
			for name, fn := range f.eachFunction {
				for _, m := range caseInName.FindAllStringSubmatch(name, -1) {
					out[m[1]] = append(out[m[1]], t.formatPosition(f, fn)+" "+name)
				}
			}
		}
	}
	return out
}

// MissingCases lists the field cases that a comment describes, and that no test names.
func MissingCases(t *Tree) []string {
	index, err := t.loadCitationIndex()
	if err != nil {
		return []string{err.Error()}
	}
	found := FieldCases(t)
	var out []string
	for _, id := range slices.SortedFunc(maps.Keys(index.cases), compareNumerically) {
		if len(found[id]) == 0 {
			out = append(out, fmt.Sprintf("FC-%s: no test names it", id))
		}
	}
	return out
}

func compareNumerically(a, b string) int {
	x, _ := strconv.Atoi(a) // they are digits
	y, _ := strconv.Atoi(b)
	return x - y
}
