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
	"github.com/forgeyard/concurrency/shared/host/atomicfile"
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

// User is an operator or a script that gets a bearer token.
type User struct {
	Name      string
	Roles     []access.Role
	Tenants   []string
	File      string    // for the token; must not exist
	FileOwner *Owner    // nil: this user
	Endpoint  *Endpoint // makes File the whole file of an operator; nil: it has only the token
}

// Endpoint says how an operator reaches the authority.
type Endpoint struct {
	Address   string // host:port of the operator API
	CA        []byte // as PEM; empty: the CAs of the operator's system
	Dashboard string // its URL; empty: it is off
}

// renderFile returns the text of u.File.
func (u User) renderFile(token string) ([]byte, error) {
	if u.Endpoint == nil {
		return []byte(token + "\n"), nil
	}
	header := "# Save this file as ~/.forgeyard.yaml, and keep it secret.\n"
	if u.Endpoint.Dashboard != "" {
		header += fmt.Sprintf("# The token also signs you in to the dashboard at %q.\n", u.Endpoint.Dashboard)
	}
	text, err := yaml.Marshal(struct {
		Address string `yaml:"address"`
		Token   string `yaml:"token"`
		CA      string `yaml:"ca_pem,omitempty"`
	}{u.Endpoint.Address, token, string(u.Endpoint.CA)})
	return append([]byte(header), text...), err
}

// AddUser writes a new bearer token to u.File, and adds its hash to the configuration. After an error
// neither has changed.
func AddUser(config string, u User) error {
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
	text, err = insertToken(text, tokenEntry{Name: u.Name, SHA256: TokenEntry(u.Name, token).SHA256, Roles: u.Roles, Tenants: u.Tenants})
	if err != nil {
		return fmt.Errorf("%s: %w", config, err)
	}
	if err := u.createFile(token); err != nil {
		return err
	}
	if err := atomicfile.Write(config, text, info.Mode().Perm()); err != nil {
		return errors.Join(err, os.Remove(u.File))
	}
	return nil
}

func (u User) createFile(token string) error {
	text, err := u.renderFile(token)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(u.File, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if u.FileOwner != nil {
		err = errors.Join(err, f.Chown(u.FileOwner.UID, u.FileOwner.GID))
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(u.File))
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
