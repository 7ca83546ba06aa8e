package archtest

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// The documents whose numbers comments, tests and other documents cite.
const (
	designFile = "docs/internals/design.md"
	rulesDir   = "docs/internals/rules" // has the other numbered headings of the design
)

var (
	// A heading of the design starts with its number: "4.3" or "3, Session 8".
	designHeading = regexp.MustCompile(`(?m)^#+ (\d+(?:\.\d+)?(?:, [A-Z][A-Za-z]+(?: [a-z]+)?(?: \d+)?)?)\. `)
	// A field case and a proxy trap are described in a Go comment, usually that of their test.
	caseEntry = regexp.MustCompile(`// Field case FC-(\d+): `)
	trapEntry = regexp.MustCompile(`// Proxy trap (\d+): `)

	// commentMark is what a comment has between the end of a line and the next word.
	commentMark = regexp.MustCompile(`\n[ \t]*(?://+|#+|\*+|--)?[ \t]*`)

	citedDesign = regexp.MustCompile(`DESIGN,?\s+(?:section\s+)?(?:([A-Za-z]\S*)|` +
		`(\d[\d.]*(?:(?:[,;]\s+|-|\s+and\s+)\d[\d.]*)*)(?:,\s+([A-Z][A-Za-z]+(?:\s+[a-z]+)?)(?:\s+(\d+(?:(?:-|\s+and\s+)\d+)*))?)?)`)
	citedCase = regexp.MustCompile(`(?:\b|Test|_)FC-?(\d+)(?:\b|_)`)
	citedTrap = regexp.MustCompile(`(?:\b|Test|_)[Tt]raps? ?(\d+)(?:\s+and\s+(\d+))?`)
	number    = regexp.MustCompile(`\d+(?:\.\d+)?`)
)

// citationIndex holds the numbers that exist.
type citationIndex struct{ design, cases, traps map[string]bool }

func (t *Tree) loadCitationIndex() (citationIndex, error) {
	out := citationIndex{design: map[string]bool{}, cases: map[string]bool{}, traps: map[string]bool{}}
	err := t.walkTextFiles(func(path, text string) {
		if path == designFile || strings.HasPrefix(path, rulesDir+"/") {
			addEntries(out.design, designHeading, text)
		}
		if strings.HasSuffix(path, ".go") {
			addEntries(out.cases, caseEntry, text)
			addEntries(out.traps, trapEntry, text)
		}
	})
	if err != nil {
		return out, fmt.Errorf("read numbered entries: %w", err)
	}
	if len(out.design) == 0 || len(out.cases) == 0 || len(out.traps) == 0 {
		return out, fmt.Errorf("found %d rules, %d field cases and %d proxy traps, want some of each", len(out.design), len(out.cases), len(out.traps))
	}
	return out, nil
}

// addEntries adds the number of each entry in text to known.
func addEntries(known map[string]bool, entry *regexp.Regexp, text string) {
	for _, m := range entry.FindAllStringSubmatch(text, -1) {
		known[m[1]] = true
	}
}

// checkCitations: whatever a file cites by number has an entry.
func checkCitations(t *Tree) []string {
	index, err := t.loadCitationIndex()
	if err != nil {
		return []string{err.Error()}
	}
	var out []string
	err = t.walkTextFiles(func(path, text string) {
		text = commentMark.ReplaceAllString(text, "\n")
		for _, c := range index.findBrokenCitations(text) {
			out = append(out, fmt.Sprintf("%s:%d: cites %s", path, 1+strings.Count(text[:c.at], "\n"), c.what))
		}
	})
	if err != nil {
		out = append(out, err.Error())
	}
	return out
}

// citation is one that leads nowhere.
type citation struct {
	at   int
	what string
}

// findIfContains spares most files a pattern without a literal prefix, which is slow.
func findIfContains(pattern *regexp.Regexp, text string, literals ...string) [][]int {
	if !slices.ContainsFunc(literals, func(l string) bool { return strings.Contains(text, l) }) {
		return nil
	}
	return pattern.FindAllStringSubmatchIndex(text, -1)
}

func (b citationIndex) findBrokenCitations(text string) []citation {
	var out []citation
	miss := func(at int, known map[string]bool, label, name string) {
		if !known[label] {
			out = append(out, citation{at, name + ", which has no entry"})
		}
	}
	for _, m := range citedDesign.FindAllStringSubmatchIndex(text, -1) {
		if m[2] >= 0 {
			out = append(out, citation{m[0], "the design without a number: " + strconv.Quote(text[m[0]:m[1]])})
			continue
		}
		for _, label := range b.citedDesignHeadings(text, m) {
			miss(m[0], b.design, label, "DESIGN "+label)
		}
	}
	for _, m := range findIfContains(citedCase, text, "FC") {
		id := text[m[2]:m[3]]
		miss(m[0], b.cases, id, "FC-"+id)
	}
	for _, m := range findIfContains(citedTrap, text, "Trap", "trap") {
		for _, n := range number.FindAllString(text[m[0]:m[1]], -1) {
			id := strings.TrimLeft(n, "0")
			miss(m[0], b.traps, id, "Trap "+id)
		}
	}
	return out
}

// citedDesignHeadings are the headings that one match of citedDesign stands for.
func (b citationIndex) citedDesignHeadings(text string, m []int) []string {
	sections := number.FindAllString(text[m[4]:m[5]], -1)
	last := sections[len(sections)-1]
	if m[6] < 0 || strings.HasPrefix(text[m[6]:], "FC-") || strings.HasPrefix(text[m[6]:], "Trap ") {
		return sections
	}
	topic := strings.Join(strings.Fields(text[m[6]:m[7]]), " ")
	if !b.design[last+", "+topic] { // the second word belongs to the sentence
		topic, _, _ = strings.Cut(topic, " ")
	}
	if m[8] < 0 {
		return append(sections, last+", "+topic)
	}
	for _, n := range number.FindAllString(text[m[8]:m[9]], -1) {
		sections = append(sections, last+", "+topic+" "+n)
	}
	return sections
}

// walkTextFiles calls f with every text file of the module that is not generated.
func (t *Tree) walkTextFiles(f func(path, text string)) error {
	skipped := []string{".git", ".run", "bin", "dist", "shared/testkit/archtest/testdata"}
	const longest = 1 << 20
	return filepath.WalkDir(t.root, func(full string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		path, err := filepath.Rel(t.root, full)
		switch {
		case err != nil:
			return err
		case d.IsDir() && (slices.Contains(skipped, path) || strings.HasSuffix(path, "testdata/rapid") || d.Name() == "node_modules"):
			return filepath.SkipDir
		case !d.Type().IsRegular(), strings.HasSuffix(path, ".pb.go"), d.Name() == "go.sum":
			return nil
		}
		if info, err := d.Info(); err != nil || info.Size() > longest {
			return err
		}
		text, err := os.ReadFile(full)
		if err == nil && utf8.Valid(text) {
			f(path, string(text))
		}
		return err
	})
}
