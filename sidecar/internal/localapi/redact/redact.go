//go:build linux

package redact

import (
	"regexp"
	"slices"

	"github.com/spf13/pflag"
)

const flagName = "hold-keys"

// AddFlag adds the flag --hold-keys.
func AddFlag(set *pflag.FlagSet) {
	set.Bool(flagName, false, "print the secret keys of your holds, except in a table")
}

// PrintStatus writes a status in JSON or YAML, without its keys unless the flag asks for them. It masks those
// that it prints.
func (p Process) PrintStatus(set *pflag.FlagSet, status []byte) error {
	show, err := set.GetBool(flagName)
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
