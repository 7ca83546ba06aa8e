package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// sources is a module in one text. A line "-- FILE" begins each file.
const sources = `
-- go.mod
module example.com/m
go 1.26
-- internal/people/people.go
package people
type Coordinator struct{ Limit int; base }
type base struct{ Promoted string }
func (*Coordinator) Explain(scope string) (Report, error) { return Report{}, nil }
type Report struct{ Lines []string }
func NotHandedOut() {}
-- api/api.go
package api
import "example.com/m/internal/people"
type People = people.Coordinator
type Store interface{ Load(key string) error }
type Key struct{ Name string }
type Token struct{ Name string }
func (Key) Valid() bool { return true }
func Find[T any](k Key, options ...T) {}
const Version = 1
type Option interface{ apply() }
func (Token) apply() {}
var Done chan struct{}
-- extra/extra.go
package extra
var Default int
-- suite/doc.go
package suite
`

func writeModule(t *testing.T, text string) module {
	t.Helper()
	dir := t.TempDir()
	for _, file := range strings.Split(text, "\n-- ")[1:] {
		name, code, _ := strings.Cut(file, "\n")
		require.NoError(t, os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(code), 0o600))
	}
	m, err := loadModule(dir)
	require.NoError(t, err)
	return m
}

func TestChangesThatBreakAnImporterAreReported(t *testing.T) {
	t.Parallel()
	for want, replace := range map[string][]string{
		"api.People.Explain is removed":             {"Explain", "Describe"},
		"api.People.Limit is removed":               {"Limit", "Most"},
		"api.People.Promoted is removed":            {"Promoted", "Other"},
		"api.People.Explain.Lines is removed":       {"Lines", "Rows"},
		"api.People.Limit was int, and is int64":    {"Limit int", "Limit int64"},
		"api.People.Limit has moved into":           {"Limit int; ", "", "Promoted string", "Promoted string; Limit int"},
		"api.Store.Save is added to an":             {"error }", "error; Save() }"},
		"api.Key can no longer be compared":         {"Key struct{", "Key struct{ parts []string;"},
		"api.Key.Valid is removed":                  {"(Key) Valid", "(*Key) Valid"},
		"api.Find was func[T any](k api.Key":        {"(k Key", "(k Token"},
		"api.Find was func[T any](k api.Key, o":     {"...T", "[]T"},
		"api.Version is another kind":               {"const Version", "var Version"},
		"api.Token no longer implements api.Option": {"(Token) apply", "(Token) other"},
		"api.Done was chan struct{}, and is":        {"chan struct{}", "chan struct{ Code int }"},
		"extra is removed":                          {"-- extra/", "-- internal/extra/"},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			breaks := findBreaks(writeModule(t, sources), writeModule(t, strings.NewReplacer(replace...).Replace(sources)))
			require.Len(t, breaks, 1)
			require.Contains(t, breaks[0], want)
		})
	}
}

func TestMovesAndAdditionsAreCompatible(t *testing.T) {
	t.Parallel()
	changed := strings.NewReplacer("people", "operator", "Coordinator", "Service", "Report", "Explanation", "NotHandedOut", "Renamed",
		"Limit int", "Limit int; Added bool", "const Version", "func Added() {}\nconst Version", "(scope string)", "(name string)", "-- suite/", "-- suites/suite/").Replace(sources)
	require.Empty(t, findBreaks(writeModule(t, sources), writeModule(t, changed)))
}
