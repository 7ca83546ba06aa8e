package authority

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/conffile"
)

func TestValidate_RequiresARestoreMarkerOnPostgres(t *testing.T) {
	for name, c := range map[string]struct{ key, stateDirectory, want string }{
		"the key":           {key: "/srv/marker.json", stateDirectory: "/var/lib/other", want: "/srv/marker.json"},
		"the unit or image": {stateDirectory: "/var/lib/forgeyard-authority:/var/lib/other", want: packagedMarkerPath},
		"neither":           {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("STATE_DIRECTORY", c.stateDirectory)
			s := StoreConfig{Kind: StorePostgres, URL: "postgres://db/forgeyard", MaxConns: 2, MarkerPath: c.key}
			var problems conffile.Problems
			s.validate(&problems)
			require.Equal(t, c.want, s.configuredMarkerPath())
			if c.want == "" {
				require.ErrorContains(t, problems.Err(), "store.memory_path")
			} else {
				require.NoError(t, problems.Err())
			}
		})
	}
}
