package safetext

import (
	"strings"
	"unicode"
)

// CI systems read commands from the output of a job:
//
//   - GitHub Actions: "::name" after white space at the start of a line, and "##[" anywhere
//     (actions/runner, ActionCommand.cs).
//   - Azure Pipelines: "##vso[" anywhere (azure-pipelines-agent, Command.cs).
//   - TeamCity: "##teamcity[" anywhere (JetBrains, ServiceMessage.java).
//   - Buildkite: "---", "+++", "~~~" or "^^^" and a space at the start of a line (its manual,
//     "Managing log output").
//   - GitLab: "section_start:" anywhere, but only before a carriage return and an escape sequence
//     (lib/gitlab/regex.rb). Both are hidden characters.

// indexOfCICommand returns the index of a command that would act if text began a line, or -1.
func indexOfCICommand(text string) int {
	rest := strings.TrimLeftFunc(text, unicode.IsSpace)
	at := len(text) - len(rest)
	if name, ok := strings.CutPrefix(rest, "::"); ok && name != "" && isASCIILetter(rune(name[0])) {
		return at
	}
	switch word, _, _ := strings.Cut(rest, " "); word {
	case "---", "+++", "~~~", "^^^":
		return at
	}
	return -1
}

// endsWithCICommandPrefix reports whether a bracket after this text would open a command.
func endsWithCICommandPrefix(before string) bool {
	return strings.HasSuffix(strings.TrimRightFunc(before, isASCIILetter), "##")
}

func isASCIILetter(r rune) bool { return 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' }
