package targets_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/targets"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// parseServers reads "URL NAME...; URL NAME...", with the names of devices as scopes.
func parseServers(t *testing.T, text string) (servers []targets.Server) {
	for entry := range strings.SplitSeq(text, ";") {
		words := strings.Fields(entry)
		var scopes scope.Patterns
		for _, name := range words[1:] {
			pattern, err := scope.ParsePattern("acme/device:" + name)
			require.NoError(t, err)
			scopes = append(scopes, pattern)
		}
		servers = append(servers, targets.NewServer("p", words[0], scopes))
	}
	return servers
}

func TestCheckLease_RejectsOnlyASecondOwner(t *testing.T) {
	t.Parallel()
	held, err := scope.Parse("acme/device:a")
	require.NoError(t, err)
	for name, c := range map[string]struct {
		former, next string
		isRejected   bool
	}{
		"unchanged":                  {"tcp://db:1 a; connect://* b", "tcp://db:1 a; connect://* b", false},
		"moved":                      {"tcp://db:1 a", "tcp://db:1 b", true},
		"moved, another spelling":    {"https://DB a", "connect://db:443 b", true},
		"moved socket":               {"unix:///run/d.sock a", "unix:///run/d.sock b", true},
		"moved from another scope":   {"tcp://db:1 b", "tcp://db:1 c", false},
		"shared on purpose":          {"tcp://db:1 a", "tcp://db:1 a b", false},
		"shared before":              {"tcp://db:1 a b", "tcp://db:1 b", false},
		"open before":                {"tcp://db:1", "tcp://db:1 b", false},
		"another url":                {"tcp://db:1 a", "tcp://db:2 a", false},
		"removed":                    {"tcp://db:1 a; tcp://web:1 b", "tcp://web:1 b", false},
		"removed before a pattern":   {"tcp://db:1 a; connect://* b", "connect://* b", true},
		"taken from all hosts":       {"connect://* a", "connect://* a; tcp://db:1 b", false},
		"taken from a domain":        {"connect://*.lab:1 a", "connect://*.lab:1 a; tcp://db.lab:1 b", true},
		"taken from a path":          {"http://api/x a", "http://api/x a; http://api/x/y b", true},
		"beside a path":              {"http://api/x a", "http://api/x a; http://api/xy b; http://api c", false},
		"unchanged template":         {"tcp://{name}.lab:1 *", "tcp://{name}.lab:1 *", false},
		"beside a template":          {"tcp://{name}.lab:1 a", "tcp://{name}.lab:1 a; tcp://git.lab:1 b", false},
		"taken from a template":      {"tcp://{name}.lab:1 a", "tcp://{name}.lab:1 a; tcp://a.lab:1 b", true},
		"a domain across a template": {"tcp://db.{name}.lab:1 a", "connect://*.a.lab:1 b", true},
		"another template":           {"tcp://{name}.lab:1 *", "tcp://{labels.host}.lab:1 *", true},
	} {
		change := targets.NewChange(parseServers(t, c.former), parseServers(t, c.next))
		require.Equal(t, c.isRejected, change.CheckLease(ownership.Term{Scope: held}) != nil, name)
	}
}
