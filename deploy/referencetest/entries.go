package referencetest

import (
	"cmp"
	"slices"
	"strings"
)

// minRepeatedFlags is the number of flags from which a link is easier to read than their descriptions.
const minRepeatedFlags = 3

// entry is what commands.md says about one command. The man page describes every flag of every command.
type entry struct {
	command
	Described []commandFlag
	Repeated  []commandFlag // the entry of Model describes these
	Model     string        // path of a command
}

// ModelAnchor returns the anchor of the heading of Model.
func (e entry) ModelAnchor() string {
	return strings.ReplaceAll(e.Model, " ", "-")
}

// listEntries returns an entry for each command, in the same order. If commands have the same flags, the
// command with the most flags describes them, and the others link to it.
func listEntries(commands []command) []*entry {
	var entries []*entry
	for _, c := range commands {
		flags := slices.DeleteFunc(slices.Clone(c.Own), commandFlag.replacesArgument)
		entries = append(entries, &entry{command: c, Described: flags})
	}
	largestFirst := slices.Clone(entries)
	slices.SortStableFunc(largestFirst, func(a, b *entry) int { return cmp.Compare(len(b.Described), len(a.Described)) })
	for i, e := range largestFirst {
		e.linkToModel(largestFirst[:i])
	}
	return entries
}

// linkToModel chooses the candidate that describes the most flags of e, and leaves those flags to it.
func (e *entry) linkToModel(candidates []*entry) {
	for _, candidate := range candidates {
		var repeated []commandFlag
		for _, f := range e.Described {
			if slices.Contains(candidate.Described, f) {
				repeated = append(repeated, f)
			}
		}
		if len(repeated) >= minRepeatedFlags && len(repeated) > len(e.Repeated) {
			e.Repeated = repeated
			e.Model = candidate.CommandPath()
		}
	}
	e.Described = slices.DeleteFunc(e.Described, func(f commandFlag) bool { return slices.Contains(e.Repeated, f) })
}

// replacesArgument reports whether f is a --scope that the introduction of the page explains.
func (f commandFlag) replacesArgument() bool {
	return f.Name == "scope" && strings.HasSuffix(f.Meaning, ", instead of the argument")
}
