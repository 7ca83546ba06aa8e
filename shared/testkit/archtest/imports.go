package archtest

import (
	"fmt"
	"slices"
	"strings"
)

// checkLayerImports: shared imports neither side, the sides not each other. Only a harness of the sidecar
// may run the authority in memory.
func checkLayerImports(t *Tree) []string {
	forbidden := map[string][]string{
		"shared": {"authority", "sidecar", "e2e"}, "authority": {"sidecar", "e2e"},
		"sidecar": {"authority", "e2e"}, "proto": {"shared", "authority", "sidecar", "e2e"},
	}
	var out []string
	for _, p := range t.Packages {
		for side, others := range forbidden {
			if !isUnderDir(p.Path, side) {
				continue
			}
			for _, imp := range append(slices.Clone(p.Imports), p.TestImports...) {
				if isUnderAnyDir(imp, others) && !(side == "sidecar" && p.isTestHarness() && imp == "authority/inmemory") {
					out = append(out, fmt.Sprintf("%s imports %s", p.Path, imp))
				}
			}
		}
	}
	return out
}

// checkDriverImports: a library that ties to a technology is imported in its place only.
func checkDriverImports(t *Tree) []string {
	restrictions := []struct {
		library string
		allowed []string
	}{
		{"github.com/jackc/pgx/v5", []string{"authority/store/postgres", "shared/testkit/pgtest", "e2e", "docs/examples/shards"}},
		{"modernc.org/sqlite", []string{"authority/store/sqlite", "e2e"}},
		{"go.etcd.io/bbolt", []string{"sidecar/internal/storage/cache", "sidecar/journal", "shared/guard", "e2e"}},
		{"github.com/hashicorp/yamux", []string{"shared/transport/tunnel", "sidecar/internal/cli/via"}},
	}
	var out []string
	for _, p := range t.Packages {
		for _, place := range restrictions {
			for _, imp := range p.Imports {
				if isUnderDir(imp, place.library) && !isUnderAnyDir(p.Path, place.allowed) {
					out = append(out, fmt.Sprintf("%s imports %s, which belongs in %s", p.Path, imp, strings.Join(place.allowed, ", ")))
				}
			}
		}
	}
	return out
}

// apiPackages may use the generated messages. Package wire converts for them.
func apiPackages() []string {
	return []string{
		"authority/internal/rpc", "sidecar/internal/localapi", "sidecar/internal/uplink",
		"sidecar/client", "sidecar/cmd/forgeyard", "sidecar/internal/cli", "shared/transport/wire", "shared/transport/compat", "proto", "e2e",
	}
}

func checkProtoImports(t *Tree) []string {
	var out []string
	for _, p := range t.Packages {
		for _, imp := range p.Imports {
			if isUnderDir(imp, "proto") && !isUnderAnyDir(p.Path, apiPackages()) {
				out = append(out, fmt.Sprintf("%s imports %s", p.Path, imp))
			}
		}
	}
	return out
}

// checkAPIImportsNoStore: an API package may name the records and errors of the store contract,
// never an implementation.
func checkAPIImportsNoStore(t *Tree) []string {
	stores := []string{"authority/store/postgres", "authority/store/sqlite", "authority/store/memory", "sidecar/internal/storage/cache"}
	var out []string
	for _, p := range t.Packages {
		if !isUnderAnyDir(p.Path, apiPackages()) || isUnderDir(p.Path, "e2e") {
			continue
		}
		for _, imp := range p.Imports {
			if isUnderAnyDir(imp, stores) {
				out = append(out, fmt.Sprintf("%s imports %s", p.Path, imp))
			}
		}
	}
	return out
}

func checkNoHarnessInProductCode(t *Tree) []string {
	byPath := map[string]*Package{}
	for _, p := range t.Packages {
		byPath[p.Path] = p
	}
	var out []string
	for _, p := range t.Packages {
		if p.isTestHarness() {
			continue
		}
		for _, imp := range p.Imports {
			if q := byPath[imp]; q != nil && q.isTestHarness() {
				out = append(out, fmt.Sprintf("%s imports %s outside its tests", p.Path, imp))
			}
			if imp == "testing" || isUnderDir(imp, "github.com/stretchr/testify") || imp == "pgregory.net/rapid" {
				out = append(out, fmt.Sprintf("%s imports %s outside its tests", p.Path, imp))
			}
		}
	}
	return out
}

// purePackages hold rules over values.
func purePackages() []string {
	return []string{
		"shared/scope", "shared/epoch", "shared/rules/domain", "shared/lease", "shared/effect", "shared/boottime", "shared/policy", "shared/rules/reservation",
		"shared/rules/waitqueue", "sidecar/ownership", "sidecar/node", "sidecar/journal/sharedintent",
		"sidecar/internal/egress/route", "authority/internal/engine/decide", "authority/internal/engine/storeclock",
		"shared/rules/nodehealth", "sidecar/internal/cli/workflowgroup", "shared/idempotency", "shared/text/safetext", "authority/store/restorecheck",
		"shared/text/timetext", "shared/text/usertext", "shared/rules/refusal", "authority/internal/monitor/audit/chain",
		"authority/internal/engine/recovery", "authority/internal/engine/restriction", "shared/device", "authority/internal/fleet/inventory",
		"authority/internal/patternindex", "shared/rules/auditaction",
	}
}

// checkPureImports: each other, the store contract's records, ULIDs, Unicode's one
// spelling, and the part of the standard library that has no effects.
func checkPureImports(t *Tree) []string {
	std := []string{
		"bytes", "cmp", "container/heap", "crypto/hmac", "crypto/rand", "crypto/sha256", "crypto/subtle", "encoding", "encoding/base64",
		"encoding/binary", "encoding/hex", "encoding/json", "encoding/json/jsontext", "errors", "fmt", "hash", "iter", "maps", "math", "math/bits",
		"math/rand/v2", // with a seed that is passed in
		"net/http", "net/url", "path", "regexp", "slices", "sort", "strconv", "strings",
		"sync/atomic", // a View carries the counter of its hold for readers
		"time", "unicode", "unicode/utf16", "unicode/utf8",
		"shared/text/lazyregexp", // regexp, compiled later
	}
	var out []string
	for _, p := range t.Packages {
		if !slices.Contains(purePackages(), p.Path) {
			continue
		}
		for _, imp := range p.Imports {
			pure := slices.Contains(std, imp) || slices.Contains(purePackages(), imp) ||
				imp == "github.com/oklog/ulid/v2" || imp == "golang.org/x/text/unicode/norm" || imp == "authority/store"
			if !pure {
				out = append(out, fmt.Sprintf("%s imports %s", p.Path, imp))
			}
		}
	}
	return out
}

// commandPackages belong to the command forgeyard.
func commandPackages() []string {
	return []string{"sidecar/cmd/forgeyard", "sidecar/internal/cli", "sidecar/internal/convert"}
}
