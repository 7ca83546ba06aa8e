package archtest

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
)

// Documents returns the text of README.md and of every page under docs and deploy, by
// their paths in the module at root.
func Documents(root string) (map[string]string, error) {
	pages := map[string]string{}
	for _, dir := range []string{"README.md", "docs", "deploy"} {
		err := fs.WalkDir(os.DirFS(root), dir, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || path.Ext(name) != ".md" {
				return err
			}
			text, err := fs.ReadFile(os.DirFS(root), name)
			pages[name] = string(text)
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("read documents: %w", err)
		}
	}
	return pages, nil
}

// CodeBlocks returns the fenced code blocks of a page that name the language, without the
// indentation that a block in a list has.
func CodeBlocks(page, language string) []string {
	var out []string
	fence := regexp.MustCompile("(?ms)^( *)```" + regexp.QuoteMeta(language) + "\n(.*?)^ *```$")
	for _, m := range fence.FindAllStringSubmatch(page, -1) {
		out = append(out, strings.TrimPrefix(strings.ReplaceAll("\n"+m[2], "\n"+m[1], "\n"), "\n"))
	}
	return out
}

// ConfigParts returns the parts of a configuration file that the documents show, each with
// its page or its file in docs/examples. A part begins with the name of the file as a comment.
func ConfigParts(root, file string) (map[string]string, error) {
	pages, err := Documents(root)
	if err != nil {
		return nil, err
	}
	parts := map[string]string{}
	for page, text := range pages {
		for _, part := range CodeBlocks(text, "yaml") {
			if strings.HasPrefix(part, "# "+file+"\n") {
				parts[part] = page
			}
		}
	}
	module := os.DirFS(root)
	err = fs.WalkDir(module, "docs/examples", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".yaml" {
			return err
		}
		text, err := fs.ReadFile(module, name)
		if strings.HasPrefix(string(text), "# "+file+"\n") {
			parts[string(text)] = name
		}
		return err
	})
	return parts, err
}
