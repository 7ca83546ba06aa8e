package cmdline

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// Reader turns what a user typed into what a flag parses. Its error does not repeat the text.
type Reader func(text string) (string, error)

// normalizingValue is a flag whose text passes a Reader first.
type normalizingValue struct {
	pflag.Value
	read Reader
}

func (r normalizingValue) Set(text string) error {
	text, err := r.read(text)
	if err != nil {
		return err
	}
	return r.Value.Set(text)
}

// ReadFlags gives each flag of a command, and of those below it, the Reader that choose returns for
// it. A flag with a nil Reader, or with one from before, stays as it is.
func ReadFlags(c *cobra.Command, choose func(*pflag.Flag) Reader) {
	wrap := func(f *pflag.Flag) {
		if _, wrapped := f.Value.(normalizingValue); !wrapped {
			if read := choose(f); read != nil {
				f.Value = normalizingValue{f.Value, read}
			}
		}
	}
	c.PersistentFlags().VisitAll(wrap)
	c.Flags().VisitAll(wrap)
	for _, sub := range c.Commands() {
		ReadFlags(sub, choose)
	}
}

// AddLogFlags adds the flags of a daemon for its log.
func AddLogFlags(cmd *cobra.Command) {
	addChoiceFlag(cmd.Flags(), "log.level", "log level", "info", "debug", "info", "warn", "error")
	addChoiceFlag(cmd.Flags(), "log.format", "log format", "json", "json", "console")
}

func addChoiceFlag(set *pflag.FlagSet, name, meaning, byDefault string, choices ...string) {
	last := len(choices) - 1
	listed := strings.Join(choices[:last], ", ") + " or " + choices[last]
	set.String(name, byDefault, meaning+": "+listed)
	f := set.Lookup(name)
	f.Value = normalizingValue{f.Value, func(text string) (string, error) {
		choice := strings.ToLower(usertext.Word(text))
		if !slices.Contains(choices, choice) {
			return "", errors.New("must be " + listed)
		}
		return choice, nil
	}}
}

// ByType returns the Reader of a flag for a duration or a whole number, and nil for other flags.
func ByType(f *pflag.Flag) Reader {
	switch f.Value.Type() {
	case "duration":
		return normalizeDuration
	case "int32":
		return newIntRangeReader(math.MinInt32, math.MaxInt32)
	case "int", "int64":
		return newIntRangeReader(math.MinInt64, math.MaxInt64)
	case "uint32":
		return newIntRangeReader(0, math.MaxUint32)
	case "uint", "uint64":
		return newIntRangeReader(0, math.MaxUint64)
	}
	return nil
}

// newIntRangeReader reads a number in a range. pflag would read 010 as 8.
func newIntRangeReader(least int64, most uint64) Reader {
	return func(text string) (string, error) {
		digits, err := usertext.Digits(text)
		if err != nil {
			return "", err
		}
		if n, err := strconv.ParseUint(digits, 10, 64); err == nil && n <= most {
			return digits, nil
		}
		if n, err := strconv.ParseInt(digits, 10, 64); err == nil && least <= n && n < 0 {
			return digits, nil
		}
		return "", fmt.Errorf("%w from %d to %d", usertext.ErrNotWhole, least, most)
	}
}

func normalizeDuration(text string) (string, error) {
	d, err := timetext.Duration(text)
	if err != nil {
		return "", errors.New(timetext.Problem(err))
	}
	return d.String(), nil
}

// SetArgs gives the arguments to a command that needs no Reader of its own.
func SetArgs(root *cobra.Command, args []string) error {
	ReadFlags(root, ByType)
	args, err := Straighten(root, args)
	if err != nil {
		return err
	}
	line := ParseLine(root, args)
	if err := line.CheckBooleanFlags(); err != nil {
		line.Reject(err)
	}
	root.SetArgs(args)
	return nil
}
