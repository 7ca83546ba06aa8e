package archtest

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// A package with more lines of source than this for each line of its tests is mostly tested elsewhere.
const maxSourcePerTestLine = 4

var (
	testCommand = regexp.MustCompile(`(?m)^\t(go test|make e2e) .*`)
	packagePath = regexp.MustCompile(`\./(\S+)`)
)

// checkTestCommands requires a command in the doc.go of each package of the product that has few tests of its own.
func checkTestCommands(t *Tree) []string {
	var out []string
	for _, p := range t.Packages {
		if p.isTestHarness() || !isUnderAnyDir(p.Path, []string{"authority", "sidecar", "shared"}) {
			continue
		}
		command := testCommand.FindString(p.docText())
		if command == "" && p.hasFewTests() {
			out = append(out, p.Path+": has few tests, and its doc.go has no command that runs the others")
		}
		for _, m := range packagePath.FindAllStringSubmatch(command, -1) {
			if !t.hasTestsAt(m[1]) {
				out = append(out, fmt.Sprintf("%s: the command in its doc.go finds no tests at %s", p.Path, m[0]))
			}
		}
	}
	return out
}

func (p *Package) docText() string {
	for f := range p.eachSourceFile {
		if path.Base(f.Path) == "doc.go" {
			return f.Syntax.Doc.Text()
		}
	}
	return ""
}

func (p *Package) hasFewTests() bool {
	source := 0
	for f := range p.eachSourceFile {
		source += f.Lines
	}
	return source > maxSourcePerTestLine*p.countTestLines()
}

func (p *Package) countTestLines() int {
	lines := 0
	for _, f := range p.Files {
		if f.Test {
			lines += f.Lines
		}
	}
	return lines
}

// hasTestsAt takes the path of a package, which can end with "/...".
func (t *Tree) hasTestsAt(pattern string) bool {
	dir, isTree := strings.CutSuffix(pattern, "/...")
	return slices.ContainsFunc(t.Packages, func(p *Package) bool {
		matches := p.Path == dir || isTree && isUnderDir(p.Path, dir)
		return matches && p.countTestLines() > 0
	})
}
