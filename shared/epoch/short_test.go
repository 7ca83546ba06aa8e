package epoch_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
)

func TestPeopleCanTypeBothFormsAndGuardsOnlyOne(t *testing.T) {
	t.Parallel()
	const e = epoch.Epoch(101038<<epoch.CounterBits + 15)
	require.Equal(t, "101038·15", e.Short())
	require.Equal(t, "101038.15", e.Dotted())
	for _, text := range []string{"101038·15", "101038.15", e.String()} {
		got, err := epoch.ParseTyped(text)
		require.NoError(t, err)
		require.Equal(t, e, got)
	}
	for _, text := range []string{"", ".", "1.", ".1", "1.2.3", "1·2·3", "-1.2", "1.+2", "8388608.1", "1.1099511627776", "9223372036854775808"} {
		_, err := epoch.ParseTyped(text)
		require.ErrorContains(t, err, "must be generation and counter", "%q", text)
	}
	_, err := epoch.Parse(e.Short())
	require.Error(t, err)
}

func FuzzParseTyped(f *testing.F) {
	f.Add("101038·15")
	f.Add("9223372036854775807")
	f.Fuzz(func(t *testing.T, text string) {
		if e, err := epoch.ParseTyped(text); err == nil {
			again, err := epoch.ParseTyped(e.Short())
			require.NoError(t, err)
			require.Equal(t, e, again)
		}
	})
}
