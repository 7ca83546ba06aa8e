package mutants

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Guard is one safety check of the source, by its text.
type Guard struct {
	Name string // for users
	File string // below the root of the module
	Old  string // must occur exactly once
	New  string // the same place without the check
}

// Overlay writes a copy of the guard's file without the guard into dir. It returns the file
// for the flag -overlay of the go command.
func (g Guard) Overlay(root, dir string) (string, error) {
	text, _, err := g.find(root)
	if err != nil {
		return "", err
	}
	return writeOverlay(root, dir, map[string]string{g.File: g.remove(text)})
}

// find returns the text of the guard's file, and where the guard ends in it.
func (g Guard) find(root string) (text string, end int, err error) {
	read, err := os.ReadFile(filepath.Join(root, g.File))
	if err != nil {
		return "", 0, fmt.Errorf("remove guard %q: %w", g.Name, err)
	}
	text = string(read)
	if n := strings.Count(text, g.Old); n != 1 {
		return "", 0, fmt.Errorf("remove guard %q: its text must occur exactly once in %s, not %d times: %s", g.Name, g.File, n, g.Old)
	}
	return text, strings.Index(text, g.Old) + len(g.Old), nil
}

func (g Guard) remove(text string) string { return strings.Replace(text, g.Old, g.New, 1) }

// writeOverlay takes texts by their paths below root.
func writeOverlay(root, dir string, files map[string]string) (string, error) {
	replace := map[string]string{}
	for file, text := range files {
		changed := filepath.Join(dir, strings.ReplaceAll(file, "/", "-"))
		if err := os.WriteFile(changed, []byte(text), 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(root, file)] = changed
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, "overlay.json")
	return file, os.WriteFile(file, list, 0o600)
}
