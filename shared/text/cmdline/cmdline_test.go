package cmdline_test

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/cmdline"
)

func program() *cobra.Command {
	root := &cobra.Command{Use: "program"}
	root.PersistentFlags().StringP("output", "o", "", "")
	run := &cobra.Command{Use: "run", Annotations: map[string]string{cmdline.WrapperAnnotation: "yes"}}
	release := &cobra.Command{Use: "force-release"}
	for _, c := range []*cobra.Command{run, release} {
		c.Flags().String("reason", "", "")
		c.Flags().Duration("kill-grace", 0, "")
		c.Flags().Int32("units", 0, "")
		c.Flags().BoolP("verbose", "v", false, "")
	}
	root.AddCommand(run, release)
	return root
}

func TestPastedOptions(t *testing.T) {
	t.Parallel()
	for pasted, want := range map[string]string{
		"run –reason x —kill\u2011grace=1s –-verbose −o json – ls –l": "run --reason x --kill-grace=1s --verbose -o json -- ls –l",
		"–o json force\u2011release a–b ––verbose –unknown":           "-o json force-release a–b --verbose --unknown",
		"run --reason –not-now -vo –x --reason=a–b":                   "",
		"run -v ls –l --reason “a b”":                                 "",
		"run --reason »a -- echo b«":                                  "",
		"run -ojson ls –l":                                            "",
		"force-release --reason “a” -- –x":                            "",
		"force-release - ---x --reason":                               "",
	} {
		if want == "" {
			want = pasted
		}
		got, err := cmdline.Straighten(program(), strings.Split(pasted, " "))
		require.NoError(t, err, pasted)
		require.Equal(t, want, strings.Join(got, " "))
	}
	for pasted, want := range map[string]string{
		"run --reason “login is broken” -- ls": "--reason “login is broken”: the shell has split these words",
		"run --reason\u00a0x ls":               `"--reason\u00a0x" has a no-break space`,
	} {
		_, err := cmdline.Straighten(program(), strings.Split(pasted, " "))
		require.ErrorContains(t, err, want)
	}
}

func TestFlagsReadDurationsAndNumbersAsTyped(t *testing.T) {
	t.Parallel()
	root := program()
	cmdline.ReadFlags(root, cmdline.ByType)
	flags := root.Commands()[0].Flags()
	require.NoError(t, flags.Parse([]string{"--kill-grace", "1h30", "--units", "010"}))
	grace, err := flags.GetDuration("kill-grace")
	require.NoError(t, err)
	units, err := flags.GetInt32("units")
	require.NoError(t, err)
	require.Equal(t, []any{90 * time.Minute, int32(10)}, []any{grace, units})

	require.ErrorContains(t, flags.Set("kill-grace", "30"), `"30" for "--kill-grace" flag: must be a duration with a unit, such as 30s, 30m or 30h`)
	require.ErrorContains(t, flags.Set("units", "1.000"), "can mean 1000 or 1")
	require.ErrorContains(t, flags.Set("units", "3,000,000,000"), "must be a whole number from -2147483648 to 2147483647")
}
