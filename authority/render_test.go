package authority_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority"
)

func TestRenderHidesEveryFormOfTheStorePassword(t *testing.T) {
	t.Parallel()
	for given, want := range map[string]string{
		"postgres://db/fy?password=hunter2&user=fy&sslpassword=hunter2": "postgres://db/fy?password=xxxxx&user=fy&sslpassword=xxxxx",
		"host=db password=hunter2":                                      "redacted",
	} {
		var cfg authority.Config
		cfg.Store.URL = given
		text, err := cfg.Render()
		require.NoError(t, err)
		require.Contains(t, string(text), "url: "+want+"\n")
	}
}
