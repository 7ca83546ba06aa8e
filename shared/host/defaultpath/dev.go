package defaultpath

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// Files in the directory of a dev authority.
const (
	ReadyFile    = "ready.json"
	OperatorFile = "operator.yaml"

	AddressesFile = "addresses.json" // outlasts a stop, unlike ReadyFile
)

// DevAuthority is what a dev authority writes into its ReadyFile while it serves.
type DevAuthority struct {
	Nodes          string   `json:"nodes"`
	OperatorAPI    string   `json:"people"`
	Ops            string   `json:"ops"`
	CA             string   `json:"ca"`
	JoinTokenFile  string   `json:"join_token_file"`
	AdminTokenFile string   `json:"admin_token_file"`
	OperatorConfig string   `json:"operator_config"`
	Tenants        []string `json:"tenants"`
	PID            int      `json:"pid"`
}

// DevTenant is the tenant that a dev authority has unless it is told otherwise.
const DevTenant = "acme"

// The provider that fences every connection of a confined job.
const (
	catchAllName = "all"
	catchAllURL  = "connect://*"

	// CatchAllProvider is the value of a sidecar's --provider.
	CatchAllProvider = catchAllName + "=" + catchAllURL
	// CatchAllFlag is the whole flag, written for a shell.
	CatchAllFlag = "--provider " + catchAllName + "='" + catchAllURL + "'"
)

// MaxSocketPath is the longest path of a sidecar's socket. It leaves room in the 107 bytes of an
// address for the name under which the socket is created.
const MaxSocketPath = 100

// DevSocket returns the socket of the sidecar that keeps its files in dir, the directory of its dev authority.
func DevSocket(dir string) string { return filepath.Join(dir, "sidecar", "sidecar.sock") }

// WhyConfine explains a printed command that has --confine.
const WhyConfine = "This run has --confine, because without root the default fence needs a helper program that root installs."

// FirstRunArguments returns the arguments of the `forgeyard run` that the dev and init commands print.
// The manual teaches the same ones.
func FirstRunArguments(tenant string) []string {
	return []string{"--scope", tenant + "/environment:prod", "--wait", "30m", "--", "./deploy.sh"}
}

// ErrNotServing says that no dev authority serves from a directory.
var ErrNotServing = errors.New("no dev authority serves")

// dialTimeout is how long a dev authority on this machine may take to accept.
const dialTimeout = 5 * time.Second

// FindDev returns the dev authority that serves from dir. It fails with
// ErrNotServing when there is none, also when one was killed and has left its file.
func FindDev(dir string) (DevAuthority, error) {
	var a DevAuthority
	text, err := os.ReadFile(filepath.Join(dir, ReadyFile))
	if errors.Is(err, fs.ErrNotExist) {
		return a, ErrNotServing
	}
	if err != nil {
		return a, fmt.Errorf("find dev authority: %w", err)
	}
	if err := json.Unmarshal(text, &a); err != nil {
		return a, fmt.Errorf("find dev authority: read %s: %w", filepath.Join(dir, ReadyFile), err)
	}
	if len(a.Tenants) == 0 { // Data 0.1: its file has no tenants
		a.Tenants = []string{DevTenant}
	}
	conn, err := net.DialTimeout("tcp", a.Ops, dialTimeout)
	if err != nil {
		return a, fmt.Errorf("%w: %w", ErrNotServing, err)
	}
	return a, conn.Close()
}

// plainWord is what a shell reads as it is written.
var plainWord = regexp.MustCompile(`^[A-Za-z0-9_@%+=:,./-]+$`)

// CommandLine writes a command so that it can be pasted into a shell.
func CommandLine(words ...string) string {
	out := make([]string, len(words))
	for i, word := range words {
		out[i] = word
		if !plainWord.MatchString(word) {
			out[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(out, " ")
}

// Variable is a provider's name as it stands in the variables of `forgeyard run`,
// for example PLANS in FORGEYARD_URL_PLANS.
func Variable(provider string) string {
	return strings.Map(func(c rune) rune {
		if (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') {
			return c
		}
		return '_'
	}, strings.ToUpper(provider))
}
