//go:build linux

package redact

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"

	"github.com/spf13/pflag"
)

// The flag, and the variable that sets it for all jobs of a machine.
const (
	flagName = "hold-keys"
	variable = "FORGEYARD_PRINT_HOLD_KEYS"
)

// AddFlag adds the flag --hold-keys.
func AddFlag(set *pflag.FlagSet) {
	set.Bool(flagName, false, "print the secret keys of your holds in JSON and YAML (default: $"+variable+", or else not on a terminal, but to a pipe or file)")
}

// PrintStatus writes a status in JSON or YAML, without its keys unless they are wanted. It masks those
// that it prints.
func (p Process) PrintStatus(set *pflag.FlagSet, status []byte) error {
	show, err := p.shouldShowKeys(set)
	if err != nil {
		return err
	}
	keys := regexp.MustCompile(`(hold_key"?: *"?|/h/)([0-9a-f]{32})`)
	if show {
		var masked []string
		for _, match := range keys.FindAllSubmatch(status, -1) {
			masked = append(masked, string(match[2]))
		}
		slices.Sort(masked)
		for _, key := range slices.Compact(masked) {
			p.Mask(key)
		}
	} else {
		status = keys.ReplaceAll(status, []byte("${1}hidden"))
	}
	_, err = p.Out.Write(status)
	return err
}

func (p Process) shouldShowKeys(set *pflag.FlagSet) (bool, error) {
	if set.Changed(flagName) {
		return set.GetBool(flagName)
	}
	if text := p.env(variable); text != "" {
		show, err := strconv.ParseBool(text)
		if err != nil {
			return false, fmt.Errorf("%s %q: must be true or false", variable, text)
		}
		return show, nil
	}
	f, ok := p.Out.(*os.File)
	if !ok {
		return true, nil
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice == 0 && !p.printsToJobLog(), nil
}
