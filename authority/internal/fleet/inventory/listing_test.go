package inventory_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
)

func FuzzParseListing(f *testing.F) {
	for _, text := range []string{`{"labels":"model=pixel8,os=14","keys":["os=14"],"nodes":["lab-1"]}`, `{"labels":"a=1","nodes":7}`, "null", ""} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		listing := inventory.ParseListing(text)
		if !json.Valid([]byte(text)) {
			require.Zero(t, listing)
		}
		require.NotPanics(t, func() { listing.Labels.Contains(listing.Labels) })
		stored, err := json.Marshal(listing)
		require.NoError(t, err)
		require.Equal(t, listing.Labels, inventory.ParseListing(string(stored)).Labels)
	})
}
