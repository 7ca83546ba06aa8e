package identity_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/transport/identity"
)

func TestOnlyALongNameIsShortenedAndAlwaysAlike(t *testing.T) {
	t.Parallel()
	const pod = "deploy-shop-to-production-x7k2p-run-database-migrations-template-1404075885"
	require.Equal(t, "deploy-shop-to-production-x7k2p-run-database-migra-547f809b43c7", identity.ShortenName(pod))
	require.True(t, identity.ValidName(identity.ShortenName(pod)))
	for _, name := range []string{"", strings.Repeat("x", identity.MaxName), pod + "_1"} {
		require.Equal(t, name, identity.ShortenName(name))
	}
}
