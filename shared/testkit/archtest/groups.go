package archtest

import (
	"fmt"
	"slices"
	"strings"
)

// sharedGroup is a layer within shared.
type sharedGroup struct {
	name      string
	folders   []string
	mayImport []string // names of other groups
}

func sharedGroups() []sharedGroup {
	return []sharedGroup{
		{"text", []string{"text"}, []string{"host"}},
		{"host", []string{"host", "clock", "boottime"}, []string{"text"}},
		{"rules", []string{"rules", "scope", "epoch", "lease", "policy", "effect", "idempotency", "device"}, []string{"text", "host"}},
		{"guard", []string{"guard"}, []string{"text", "host", "rules"}},
		{"telemetry", []string{"telemetry"}, []string{"text", "host", "transport"}},
		{"transport", []string{"transport"}, []string{"text", "host", "rules", "telemetry"}},
		{"testkit", []string{"testkit"}, nil},
	}
}

// findSharedGroup returns false for a path that is in no group.
func findSharedGroup(path string) (sharedGroup, bool) {
	for _, group := range sharedGroups() {
		for _, folder := range group.folders {
			if isUnderDir(path, "shared/"+folder) {
				return group, true
			}
		}
	}
	return sharedGroup{}, false
}

// checkSharedGroups: each package of shared is in a group, and imports only what its group may.
func checkSharedGroups(t *Tree) []string {
	var out []string
	for _, p := range t.Packages {
		if !isUnderDir(p.Path, "shared") {
			continue
		}
		own, hasGroup := findSharedGroup(p.Path)
		if !hasGroup {
			out = append(out, p.Path+": is in no group of shared")
			continue
		}
		for _, imp := range p.Imports {
			other, isShared := findSharedGroup(imp)
			isAllowed := other.name == own.name || slices.Contains(own.mayImport, other.name)
			if isShared && !isAllowed && !p.isTestHarness() {
				out = append(out, fmt.Sprintf("%s imports %s, but group %s may not import %s", p.Path, imp, own.name, other.name))
			}
		}
	}
	return out
}

// checkCommandImports: nothing but the command forgeyard imports its packages.
func checkCommandImports(t *Tree) []string {
	var out []string
	for _, p := range t.Packages {
		if isUnderAnyDir(p.Path, commandPackages()) {
			continue
		}
		for _, imp := range p.Imports {
			if isUnderAnyDir(imp, commandPackages()) {
				out = append(out, fmt.Sprintf("%s imports %s", p.Path, imp))
			}
		}
	}
	return out
}

const maxPackageDepth = 5

func checkPackageDepth(t *Tree) []string {
	var out []string
	for _, p := range t.Packages {
		if depth := strings.Count(p.Path, "/") + 1; depth > maxPackageDepth {
			out = append(out, fmt.Sprintf("%s: is %d levels deep", p.Path, depth))
		}
	}
	return out
}
