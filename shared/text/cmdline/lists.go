package cmdline

import (
	"cmp"
	"strings"

	"github.com/spf13/pflag"
)

// trimListItems lets "a, b" mean "a,b" in each given flag that takes a list with commas.
func trimListItems(flags *pflag.FlagSet) (err error) {
	flags.Visit(func(f *pflag.Flag) {
		if list, ok := f.Value.(pflag.SliceValue); ok && f.Value.Type() == "stringSlice" {
			items := list.GetSlice()
			for i := range items {
				items[i] = strings.TrimSpace(items[i])
			}
			err = cmp.Or(err, list.Replace(items))
		}
	})
	return err
}
