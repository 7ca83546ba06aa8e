package plan

import (
	"fmt"
	"strconv"
	"strings"
)

// signalsOnlyTheShell reports whether a cancel signals the shell of a step, and not what that has started.
func (s System) signalsOnlyTheShell() bool { return s == GitHub || s == Azure }

// formatStep writes a command and its variables in the syntax of the system.
func (s System) formatStep(command string, env []Setting) string {
	switch s {
	case GitHub:
		return "- run: |\n    " + command + "\n" + formatYAMLEnv("  ", "env", env)
	case Azure: // it leaves a $(...) alone that names none of its variables
		return "- bash: |\n    " + command + "\n" + formatYAMLEnv("  ", "env", env)
	case GitLab:
		return "script:\n  - |\n    " + command + "\n" + formatYAMLEnv("", "variables", env)
	case Buildkite: // it evaluates $NAME when it uploads the pipeline, and turns $$ into $
		return "command: |\n  " + strings.ReplaceAll(command, "$", "$$") + "\n" + formatYAMLEnv("", "env", env)
	case Jenkins:
		return formatGroovyStep(command, env)
	}
	return command
}

// formatYAMLEnv writes variables below a key. YAML reads the escapes of Go between double quotes.
func formatYAMLEnv(indent, key string, env []Setting) string {
	if len(env) == 0 {
		return ""
	}
	out := indent + key + ":\n"
	for _, e := range env {
		out += fmt.Sprintf("%s  %s: %s\n", indent, e.Name, strconv.Quote(e.Value))
	}
	return out
}

// formatGroovyStep puts the command between single quotes, in which Groovy evaluates nothing.
func formatGroovyStep(command string, env []Setting) string {
	call := "sh '" + command + "'\n"
	if len(env) == 0 {
		return call
	}
	var list []string
	for _, e := range env {
		list = append(list, fmt.Sprintf("'%s=' + (%s)", e.Name, e.Value))
	}
	return "withEnv([" + strings.Join(list, ", ") + "]) {\n  " + call + "}\n"
}
