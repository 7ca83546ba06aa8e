package setup

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/shared/atomicfile"
)

// ErrUserExists says that the configuration has a token of that name.
var ErrUserExists = errors.New("has a token already")

// ErrLayout says that an entry cannot be inserted without rewriting the configuration.
var ErrLayout = errors.New("people.tokens must be a list in block style with at least one entry, as init writes it")

// tokenEntry is an entry of people.tokens.
type tokenEntry struct {
	Name    string        `yaml:"name"`
	SHA256  string        `yaml:"sha256"`
	Roles   []access.Role `yaml:"roles,flow"`
	Tenants []string      `yaml:"tenants,flow"`
}

// AddUser writes a new bearer token to tokenFile, which must not exist, and adds its hash to the
// configuration. After an error neither has changed.
func AddUser(config, tokenFile, name string, roles []access.Role, tenants []string) error {
	config, err := filepath.EvalSymlinks(config) // the rename must not replace a link
	if err != nil {
		return err
	}
	unlock, err := lockDir(filepath.Dir(config))
	if err != nil {
		return err
	}
	defer unlock()
	info, err := os.Stat(config)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(config)
	if err != nil {
		return err
	}
	token := access.NewSecret()
	text, err = insertToken(text, tokenEntry{Name: name, SHA256: TokenEntry(name, token).SHA256, Roles: roles, Tenants: tenants})
	if err != nil {
		return fmt.Errorf("%s: %w", config, err)
	}
	f, err := os.OpenFile(tokenFile, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, token)
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = atomicfile.Write(config, text, info.Mode().Perm())
	}
	if err != nil {
		return errors.Join(err, os.Remove(tokenFile))
	}
	return nil
}

// insertToken adds lines to the text, because encoding it again would lose its layout. The entry
// comes first: YAML's parser tells where a list begins, but not where it ends.
func insertToken(text []byte, entry tokenEntry) ([]byte, error) {
	var file struct {
		People struct{ Tokens yaml.Node }
	}
	if err := yaml.Unmarshal(text, &file); err != nil {
		return nil, err
	}
	list, lines := file.People.Tokens, slices.Collect(bytes.Lines(text))
	var present []struct{ Name string }
	if list.Kind != yaml.SequenceNode || list.Style&yaml.FlowStyle != 0 || list.Line > len(lines) || list.Decode(&present) != nil {
		return nil, ErrLayout
	}
	if slices.Contains(present, struct{ Name string }{entry.Name}) {
		return nil, fmt.Errorf("user %q %w", entry.Name, ErrUserExists)
	}
	encoded, err := yaml.Marshal([]tokenEntry{entry})
	if err != nil {
		return nil, err
	}
	var added []byte
	for line := range strings.Lines(string(encoded)) {
		added = append(added, strings.Repeat(" ", list.Column-1)+line...)
	}
	changed := bytes.Join(slices.Insert(lines, list.Line-1, added), nil)
	if !differsByFirstToken(text, changed) {
		return nil, ErrLayout
	}
	return changed, nil
}

// differsByFirstToken reports whether changed means the same as text, but for one more token.
func differsByFirstToken(text, changed []byte) bool {
	var before, after map[string]any
	if yaml.Unmarshal(text, &before) != nil || yaml.Unmarshal(changed, &after) != nil {
		return false
	}
	people, _ := after["people"].(map[string]any)
	tokens, _ := people["tokens"].([]any)
	if len(tokens) == 0 {
		return false
	}
	people["tokens"] = tokens[1:]
	return reflect.DeepEqual(before, after)
}
