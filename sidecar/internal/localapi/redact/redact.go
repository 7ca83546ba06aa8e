package redact

import (
	"io"
	"os"
	"regexp"

	"github.com/spf13/pflag"
)

const flagName = "hold-keys"

// AddFlag adds the flag --hold-keys.
func AddFlag(set *pflag.FlagSet) {
	set.Bool(flagName, false, "print the secret keys of your holds in JSON and YAML (default: not on a terminal, but to a pipe or file)")
}

// PrintStatus writes a status in JSON or YAML, without its keys unless they are wanted.
func PrintStatus(set *pflag.FlagSet, out io.Writer, status []byte) error {
	if !shouldShowKeys(set, out) {
		status = regexp.MustCompile(`(hold_key"?: *"?|/h/)[0-9a-f]{32}`).ReplaceAll(status, []byte("${1}hidden"))
	}
	_, err := out.Write(status)
	return err
}

func shouldShowKeys(set *pflag.FlagSet, out io.Writer) bool {
	if set.Changed(flagName) {
		asked, _ := set.GetBool(flagName) // Declare has made it a bool
		return asked
	}
	f, ok := out.(*os.File)
	if !ok {
		return true
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice == 0
}
