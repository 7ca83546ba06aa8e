package sshmux

import (
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
)

// This file finds the configuration files whose owner ssh checks: the user's own, and each included one
// (readconf.c of OpenSSH). It may find more than ssh reads, because it does not know the host.

const (
	systemConfig = "/etc/ssh/ssh_config"
	// maxConfigBytes keeps a wide pattern from reading a large file that is no configuration.
	maxConfigBytes = 16 << 20
)

// ListCheckedConfigs returns the real paths of those files for a call of ssh with these arguments.
func ListCheckedConfigs(args []string) []string {
	walk := configWalk{homes: listHomes()}
	var userFolders []string
	for _, home := range walk.homes {
		userFolders = append(userFolders, filepath.Join(home, ".ssh"))
	}
	config := findConfigOption(args)
	if config != "" {
		walk.addIncludes(config, userFolders)
		return walk.found
	}
	for _, folder := range userFolders {
		walk.addFile(filepath.Join(folder, "config"), userFolders)
	}
	system := configWalk{homes: walk.homes} // in a file that both include, relative paths differ
	system.addIncludes(systemConfig, []string{filepath.Dir(systemConfig)})
	all := slices.Concat(walk.found, system.found)
	slices.Sort(all)
	return slices.Compact(all)
}

// listHomes returns both folders that ssh takes for the home: that of the account, and HOME.
func listHomes() []string {
	homes := []string{os.Getenv("HOME")}
	if account, err := user.Current(); err == nil {
		homes = append(homes, account.HomeDir)
	}
	return slices.DeleteFunc(slices.Compact(homes), func(home string) bool { return home == "" })
}

// findConfigOption returns the value of the last -F, or "".
func findConfigOption(args []string) (config string) {
	options := args[:findEndOfOptions(args)]
	for i := 0; i < len(options); i++ {
		arg := options[i]
		letter := strings.IndexAny(arg, optionsWithValue)
		if !strings.HasPrefix(arg, "-") || letter < 0 {
			continue
		}
		value := arg[letter+1:]
		if value == "" && i+1 < len(options) {
			i++
			value = options[i]
		}
		if arg[letter] == 'F' {
			config = value
		}
	}
	return config
}

type configWalk struct {
	homes []string
	found []string
}

// addFile adds a file and what it includes. A relative pattern is searched in folders.
func (w *configWalk) addFile(path string, folders []string) {
	path, err := filepath.EvalSymlinks(path)
	if err != nil || !mayBeConfig(path) || slices.Contains(w.found, path) {
		return
	}
	w.found = append(w.found, path)
	w.addIncludes(path, folders)
}

func (w *configWalk) addIncludes(config string, folders []string) {
	if !mayBeConfig(config) {
		return
	}
	text, _ := os.ReadFile(config) // ssh reports it
	for _, include := range parseIncludes(string(text)) {
		for _, pattern := range w.listPatterns(include, folders) {
			paths, _ := filepath.Glob(pattern) // ssh finds nothing for a bad pattern either
			for _, path := range paths {
				w.addFile(path, folders)
			}
		}
	}
}

// mayBeConfig is false for a pipe, from which a read would take what is meant for ssh.
func mayBeConfig(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.Size() <= maxConfigBytes
}

// listPatterns returns absolute patterns for filepath.Glob.
func (w *configWalk) listPatterns(include string, folders []string) []string {
	pattern := strings.ReplaceAll(expandTokens(include), "[!", "[^")
	if filepath.IsAbs(pattern) {
		return []string{pattern}
	}
	first, rest, _ := strings.Cut(pattern, "/")
	if name, isHome := strings.CutPrefix(first, "~"); isHome {
		folders = w.findHomes(name)
		pattern = rest
	}
	var patterns []string
	for _, folder := range folders {
		patterns = append(patterns, folder+"/"+pattern)
	}
	return patterns
}

// findHomes returns what ~name stands for.
func (w *configWalk) findHomes(name string) []string {
	if name == "" {
		return w.homes
	}
	account, err := user.Lookup(name)
	if err != nil {
		return nil
	}
	return []string{account.HomeDir}
}

// expandTokens replaces variables and tokens (ssh_config(5)). A token that depends on the call matches any text.
func expandTokens(include string) string {
	var expanded strings.Builder
	for include != "" {
		value, rest := cutToken(include)
		expanded.WriteString(value)
		include = rest
	}
	return expanded.String()
}

// cutToken returns the value of the variable or token at the start of a text, or else its first byte.
func cutToken(text string) (value, rest string) {
	switch {
	case strings.HasPrefix(text, "%d"):
		return "~", text[2:]
	case text[0] == '%' && len(text) > 1:
		return "*", text[2:]
	case strings.HasPrefix(text, "${"):
		name, after, isClosed := strings.Cut(text[2:], "}")
		variable, isSet := os.LookupEnv(name)
		if isClosed && isSet {
			return variable, after
		}
	}
	return text[:1], text[1:]
}

// parseIncludes returns the arguments of all lines with the keyword Include.
func parseIncludes(config string) []string {
	var includes []string
	for line := range strings.Lines(config) {
		line = strings.TrimSpace(line)
		end := strings.IndexAny(line, " \t=")
		if end < 0 || !strings.EqualFold(strings.Trim(line[:end], `"`), "Include") {
			continue
		}
		arguments := strings.TrimPrefix(strings.TrimSpace(line[end:]), "=")
		includes = append(includes, splitArguments(arguments)...)
	}
	return includes
}

// splitArguments knows both kinds of quotes, backslashes and comments. It leaves out empty arguments.
func splitArguments(text string) []string {
	var arguments []string
	var word []byte
	var quote byte // that is open, or 0
	for i := 0; i < len(text); i++ {
		c := text[i]
		switch {
		case c == '\\' && i+1 < len(text) && isEscapable(text[i+1], quote):
			i++
			word = append(word, text[i])
		case quote != 0 && c == quote:
			quote = 0
		case quote != 0:
			word = append(word, c)
		case c == '"' || c == '\'':
			quote = c
		case c == ' ' || c == '\t':
			arguments = appendWord(arguments, word)
			word = nil
		case c == '#' && len(word) == 0:
			return arguments
		default:
			word = append(word, c)
		}
	}
	return appendWord(arguments, word)
}

func isEscapable(c, quote byte) bool {
	if c == ' ' {
		return quote == 0
	}
	return strings.IndexByte(`"'\`, c) >= 0
}

func appendWord(words []string, word []byte) []string {
	if len(word) == 0 {
		return words
	}
	return append(words, string(word))
}
