package forward

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestCheckFurtherLease_NeedsTheTablesOfThatLeaseToAllowTheHost(t *testing.T) {
	t.Parallel()
	f := &Forwarder{cfg: Config{Dir: t.TempDir()}}
	domain := Provider{Name: "shop", URL: "connect://*.shop.example:22"}
	ofJob, err := f.NewTables([]Provider{domain}, nil)
	require.NoError(t, err)
	ofLease, err := f.NewTables([]Provider{domain, {Name: "prod", URL: "tcp://prod.shop.example:22", Scopes: onlyProd(t)}}, nil)
	require.NoError(t, err)
	f.cfg.FindTables = func(ownership.Key) *Tables { return ofLease }

	w := destination{tables: ofJob, hold: staging(t), network: "tcp", job: &jobRoute{key: ownership.NewKey()}}
	w.address = "web.shop.example:22"
	require.Nil(t, f.checkFurtherLease(w))
	w.address = "prod.shop.example:22"
	require.NotNil(t, f.checkFurtherLease(w))
	w.job.key = w.hold.Key
	require.Nil(t, f.checkFurtherLease(w), "the lease of the run keeps its host")
}
