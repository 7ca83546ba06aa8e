package certs_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/admin/setup"
	"github.com/forgeyard/concurrency/authority/internal/auth/certs"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// writeServer writes a pair that is valid for an hour, and a file that trusts nodeCA.
func writeServer(t *testing.T, issuer, nodeCA *identity.CA, from time.Time) certs.Config {
	t.Helper()
	dir := t.TempDir()
	c := certs.Config{Certificate: dir + "/server.pem", Key: dir + "/key.pem", CA: dir + "/ca.pem"}
	require.NoError(t, identity.WriteRoots(c.CA, nodeCA.Roots()))
	require.NoError(t, setup.WriteServer(issuer, setup.Hosts{Names: []string{"localhost"}}, from, time.Hour, c.Certificate, c.Key))
	return c
}

func TestReloadServer_KeepsThePresentPair(t *testing.T) {
	t.Parallel()
	now := time.Now()
	ca, _ := issueServer(t)
	other, _ := issueServer(t)
	first := writeServer(t, ca, ca, now)
	inUse, err := certs.Load(first)
	require.NoError(t, err)
	present := inUse.Server()

	for problem, next := range map[string]certs.Config{
		"does not match":      {Certificate: writeServer(t, ca, ca, now).Certificate, Key: first.Key},
		"no such file":        {Certificate: first.Certificate, Key: first.Key + ".new"},
		"expired on":          writeServer(t, ca, ca, now.Add(-48*time.Hour)),
		"not valid before":    writeServer(t, ca, ca, now.Add(48*time.Hour)),
		"restart the replica": writeServer(t, other, other, now),
	} {
		_, err := inUse.ReloadServer(next, now)
		require.ErrorContains(t, err, problem)
		require.Same(t, present, inUse.Server())
	}
	changed, err := inUse.ReloadServer(first, now)
	require.NoError(t, err)
	require.False(t, changed)
}

func TestReloadServer_TakesAPairOfAnotherPKIOnlyWithItsChain(t *testing.T) {
	t.Parallel()
	now := time.Now()
	company, _ := issueServer(t)
	nodeCA, _ := issueServer(t)
	inUse, err := certs.Load(writeServer(t, company, nodeCA, now))
	require.NoError(t, err)
	next := writeServer(t, company, nodeCA, now)
	changed, err := inUse.ReloadServer(next, now)
	require.NoError(t, err)
	require.True(t, changed)

	leafOnly := identity.EncodeCertificates(inUse.Server().Pair.Certificate[:1])
	require.NoError(t, os.WriteFile(next.Certificate, leafOnly, 0o600))
	_, err = inUse.ReloadServer(next, now)
	require.ErrorContains(t, err, "Append the missing CAs")
}

func TestReloadServer_RejectsCertificateOfOtherHosts(t *testing.T) {
	t.Parallel()
	now := time.Now()
	ca, _ := issueServer(t)
	c := writeServer(t, ca, ca, now)
	inUse, err := certs.Load(c)
	require.NoError(t, err)
	reloadWith := func(names ...string) error {
		require.NoError(t, setup.WriteServer(ca, setup.Hosts{Names: names}, now, time.Hour, c.Certificate, c.Key))
		_, err := inUse.ReloadServer(c, now)
		return err
	}
	require.NoError(t, reloadWith("localhost", "a1.shop.test", "a2.shop.test"))
	present := inUse.Server()
	require.ErrorContains(t, reloadWith("localhost", "wiki.shop.test"), "a1.shop.test, a2.shop.test")
	require.Same(t, present, inUse.Server())

	require.NoError(t, reloadWith("a1.shop.test"), "a host may be retired")
	require.NoError(t, reloadWith("*.shop.test"))
	require.NoError(t, reloadWith("*.shop.test"))
	require.NoError(t, reloadWith("a2.shop.test"))
}
