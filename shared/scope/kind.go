package scope

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// Kind says what sort of thing a scope names. Kinds travel and persist as
// their text.
type Kind string

// The kinds of DESIGN 3, Scope 2.
const (
	Environment    Kind = "environment"
	InfraEnv       Kind = "infra-env"
	MergeTarget    Kind = "merge-target"
	ReleaseChannel Kind = "release-channel"
	Device         Kind = "device"
	RunnerFleet    Kind = "runner-fleet"
	WorkflowGroup  Kind = "workflow-group"
	Migration      Kind = "migration"
	TestAccount    Kind = "test-account"
	SigningSlot    Kind = "signing-slot"
	Custom         Kind = "custom"
)

// Kinds lists every kind in the order in which users see them.
func Kinds() []Kind {
	return []Kind{
		Environment, InfraEnv, MergeTarget, ReleaseChannel, Device, RunnerFleet,
		WorkflowGroup, Migration, TestAccount, SigningSlot, Custom,
	}
}

// Valid reports whether k is one of Kinds.
func (k Kind) Valid() bool {
	return slices.Contains(Kinds(), k)
}

// Deploys reports whether a job on a scope of this kind changes a live system. `forgeyard run` fences such a job
// without a flag.
func (k Kind) Deploys() bool {
	switch k {
	case Environment, InfraEnv, MergeTarget, ReleaseChannel, Migration:
		return true
	case Device, RunnerFleet, WorkflowGroup, TestAccount, SigningSlot, Custom:
	}
	return false
}

// CaseSensitive reports whether two names of this kind that differ in case
// name two things. Git refs, paths and database names are case sensitive;
// everything that users type by hand is folded to lower case.
func (k Kind) CaseSensitive() bool {
	switch k {
	case MergeTarget, Migration, Device, Custom:
		return true
	case Environment, InfraEnv, ReleaseChannel, RunnerFleet, WorkflowGroup, TestAccount, SigningSlot:
		return false
	}
	return true
}

func (k Kind) foldCase(name string) string {
	if k.CaseSensitive() {
		return name
	}
	if utf8.ValidString(name) {
		return strings.ToLower(name)
	}
	// git allows any encoding, and ToLower would turn all bytes that are not UTF-8 into one character.
	characters := strings.Split(name, "")
	for i, c := range characters {
		if utf8.ValidString(c) {
			characters[i] = strings.ToLower(c)
		}
	}
	return strings.Join(characters, "")
}
