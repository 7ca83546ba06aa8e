package sidecar

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheNameOfTheSiteIsChecked(t *testing.T) {
	t.Parallel()
	c := DefaultConfig()
	c.Node, c.DataDir = "node-a", "/var/lib/sidecar"
	c.Authority = AuthorityConfig{Addresses: []string{"localhost:7400"}, CAFile: "ca.pem", CertificateFile: "node.pem", KeyFile: "key.pem", Site: "east"}
	require.NoError(t, c.Validate())
	c.Authority.Site = "East"
	require.ErrorContains(t, c.Validate(), `authority.site: "East": must be 1 to 63 of a-z`)
}
