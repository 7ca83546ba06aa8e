package clients_test

import (
	"flag"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write the rows of the clients that pass into the table of "+page)

const (
	page = "../../../docs/internals/real-tools.md"
	head = "| client | server | provider has | fenced: refused after a loss | prints | not fenced: works after a loss | does not work |\n" +
		"|---|---|---|---|---|---|---|\n"
)

// pageLock is held while a test reads or writes the page.
var pageLock sync.Mutex

func TestThePageListsWhatIsTried(t *testing.T) {
	t.Parallel()
	if *update {
		t.Skip("the table is being written")
	}
	_, rows, _ := readPage(t)
	var want, got []string
	for _, c := range allClients() {
		want = append(want, formatRow(c, "", ""))
	}
	for _, r := range rows {
		got = append(got, withoutVersions(r))
	}
	require.Equal(t, want, got, "the table is out of date: `make clients UPDATE=1` writes it")
}

// readPage splits the page at the rows of the table.
func readPage(t *testing.T) (before string, rows []string, after string) {
	t.Helper()
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	before, after, found := strings.Cut(string(text), head)
	require.True(t, found, "%s has no table that begins with\n%s", page, head)
	for strings.HasPrefix(after, "|") {
		var r string
		r, after, _ = strings.Cut(after, "\n")
		rows = append(rows, r)
	}
	return before + head, rows, after
}

// writeRow replaces the row of one client. The others keep theirs, in the order of allClients.
func writeRow(t *testing.T, passed client, clientVersion, serverVersion string) {
	t.Helper()
	pageLock.Lock()
	defer pageLock.Unlock()
	text, rows, after := readPage(t)
	rows = slices.Insert(rows, 0, formatRow(passed, clientVersion, serverVersion))
	for _, c := range allClients() {
		names := "| " + c.name + " | " + c.server.name + " |"
		if i := slices.IndexFunc(rows, func(r string) bool { return strings.HasPrefix(withoutVersions(r), names) }); i >= 0 {
			text += rows[i] + "\n"
		}
	}
	require.NoError(t, os.WriteFile(page, []byte(text+after), 0o644))
}

func formatRow(c client, clientVersion, serverVersion string) string {
	keys, prints := "`profile: "+c.server.profile+"`", "the reason"
	if c.way != baseURL {
		keys += ", `" + string(c.way) + "`"
	}
	if c.refusal != "" {
		prints = "`" + c.refusal + "`"
	}
	return "| " + strings.Join([]string{
		strings.TrimSpace(c.name + " " + clientVersion), strings.TrimSpace(c.server.name + " " + serverVersion),
		keys, c.commandNames(fenced), prints, c.commandNames(unfenced), c.commandNames(broken),
	}, " | ") + " |"
}

// commandNames lists the commands of one kind. Words in brackets are not code.
func (c client) commandNames(k kind) string {
	var names []string
	for _, command := range c.commands {
		code, remark, has := strings.Cut(command.name, " (")
		name := "`" + code + "`"
		if has {
			name += " (" + remark
		}
		if command.kind == k && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return strings.Join(names, ", ")
}

var versionInCell = regexp.MustCompile(` (` + versionNumber.String() + `) \|`)

func withoutVersions(row string) string { return versionInCell.ReplaceAllString(row, " |") }
