package convert

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/text/textfile"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
)

// Limits of one conversion.
const (
	maxFileBytes = 1 << 20
	maxFiles     = 1000
)

// readFiles reads each file once. It expands patterns itself, because the shells of Windows do not.
func readFiles(arguments []string) ([]plan.File, error) {
	var names []string
	for _, name := range arguments {
		found := []string{name}
		if _, err := os.Stat(name); err != nil && strings.ContainsAny(name, "*?[") {
			if matches, _ := filepath.Glob(name); len(matches) > 0 { // otherwise the read fails, and says why
				found = matches
			}
		}
		for _, name := range found {
			name = filepath.Clean(name)
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
			if len(names) > maxFiles {
				return nil, fmt.Errorf("there are more than %d files; convert fewer at once", maxFiles)
			}
		}
	}
	if len(names) == 0 {
		return nil, errors.New("name at least one file to convert")
	}
	var out []plan.File
	for _, name := range names {
		text, err := readTextFile(name)
		if err != nil {
			return nil, err
		}
		out = append(out, plan.File{Name: name, Text: text})
	}
	return out, nil
}

func readTextFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	raw, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if err != nil {
		return nil, err
	}
	if len(raw) > maxFileBytes {
		return nil, fmt.Errorf("%s: must have at most 1 MiB", name)
	}
	text, err := textfile.Text(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// contentLine matches a line that is neither blank nor a comment of YAML or Groovy.
var contentLine = regexp.MustCompile(`(?m)^[ \t]*(?:[^\s#/]|/[^/])`)

// skipEmptyFiles returns the files with content. It notes the others, because a failed download leaves such a file.
func skipEmptyFiles(p *plan.Plan, files []plan.File) (kept []plan.File) {
	for _, f := range files {
		if contentLine.Match(f.Text) {
			kept = append(kept, f)
		} else {
			p.Notef(plan.Position{File: f.Name, Line: 1}, "not converted: the file is empty, or has only comments; check that it is the right file")
		}
	}
	return kept
}
