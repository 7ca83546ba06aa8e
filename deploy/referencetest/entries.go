package referencetest

import (
	"cmp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/text/cmdline"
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

// listEntries returns an entry for each command that is not only a group, in the same order. If commands have
// the same flags, the command with the most flags describes them, and the others link to it.
func listEntries(commands []command) []*entry {
	var entries []*entry
	for _, c := range commands {
		if c.isOnlyAGroup() {
			continue
		}
		flags := slices.DeleteFunc(slices.Clone(c.Own), commandFlag.isInIntroduction)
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

// isOnlyAGroup reports whether c does nothing by itself, so that the entries of its subcommands say everything.
func (c command) isOnlyAGroup() bool {
	hasOnlySubcommands := c.Annotations[cmdline.ParentAnnotation] != ""
	return hasOnlySubcommands && c.HasParent() && len(c.Shared) == 0
}

// isInIntroduction reports whether the introduction of the page explains f for all commands that have it.
func (f commandFlag) isInIntroduction() bool {
	switch f.Name {
	case "scope":
		return strings.HasSuffix(f.Meaning, ", instead of the argument")
	case "config":
		return f.Meaning == "configuration file in YAML"
	case "limit":
		return strings.HasSuffix(f.Meaning, " (0: all)")
	case "log.format", "log.level", "page-token":
		return true
	}
	return false
}
