package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestListFrozenNames_HasWhatPublicPackagesHandOut(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{
		"api.Done", "api.Find", "api.Key", "api.Key.Name", "api.Key.Valid", "api.Option", "api.People",
		"api.Store", "api.Store.Load", "api.Token", "api.Token.Name", "api.Version", "extra.Default",
		"internal/people.Coordinator", "internal/people.Coordinator.Explain", "internal/people.Coordinator.Limit",
		"internal/people.Coordinator.Promoted", "internal/people.Report", "internal/people.Report.Lines",
	}, listFrozenNames(writeModule(t, sources)))
}
