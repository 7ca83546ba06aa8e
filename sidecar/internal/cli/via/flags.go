package via

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/pflag"
)

// Flag is one use of a flag of `forgeyard run`. It travels as data, so no shell reads it.
type Flag struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// allowedFlags names no file, program or socket of the Linux machine. So a key with a forced command gets no shell.
var allowedFlags = []string{
	"scope", "any", "shared", "units", "reservation", "expected-version",
	"wait", "skip-if-busy", "busy-exit-code", "mode", "priority", "ordinal", "patient", "override-freeze",
	"holder", "link", "by", "operation", "lineage", "keep-for", "keep-despite-failure", "if-kept",
	"kill-grace", "no-grace", "verbose",
}

var errConfine = errors.New("--confine: cannot be combined with --via, because only a sidecar on the machine of a command can confine it; " +
	"let the command write to $FORGEYARD_URL_<PROVIDER>, or run it on Linux")

// CheckFlag refuses a flag that a job may not send.
func CheckFlag(name string) error {
	switch {
	case slices.Contains(allowedFlags, name):
		return nil
	case name == "confine":
		return errConfine
	}
	return fmt.Errorf("--%s: cannot be combined with --via; remove that flag, or run the command on a Linux machine with a sidecar", name)
}

// RecordFlags appends each use of an allowed flag to a list. The order counts, because --units follows its --scope.
func RecordFlags(set *pflag.FlagSet, list *[]Flag) {
	for _, name := range allowedFlags {
		f := set.Lookup(name)
		f.Value = recordedValue{Value: f.Value, name: name, list: list}
	}
}

type recordedValue struct {
	pflag.Value
	name string
	list *[]Flag
}

func (v recordedValue) Set(text string) error {
	*v.list = append(*v.list, Flag{Name: v.name, Value: text})
	return v.Value.Set(text)
}

// ApplyFlags sets the flags that a job has sent.
func ApplyFlags(set *pflag.FlagSet, flags []Flag) error {
	for _, f := range flags {
		if err := CheckFlag(f.Name); err != nil {
			return err
		}
		if err := set.Set(f.Name, f.Value); err != nil {
			return err
		}
	}
	return nil
}
