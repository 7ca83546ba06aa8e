package identity_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/textfile/savedtest"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

func TestCertificatesAndKeysAreReadHoweverTheyWereSaved(t *testing.T) {
	t.Parallel()
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	cert, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	require.NoError(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	require.NoError(t, err)
	keys := savedtest.Files(t, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	for way, file := range savedtest.Files(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}))) {
		pair, err := identity.LoadPair(file, keys[way])
		require.NoError(t, err, way)
		require.Equal(t, cert, pair.Leaf.Raw, way)
		all, err := identity.LoadCertificates(file)
		require.NoError(t, err, way)
		require.Equal(t, cert, all[0].Raw, way)
		_, err = identity.LoadPool(file)
		require.NoError(t, err, way)
	}
}
