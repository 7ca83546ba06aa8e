package leader_test

import (
	"bytes"
	"encoding/json"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func newPEM(kind, content string) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: []byte(content)})
}

// readCAs returns the CAs of ca.crt and of the kubeconfig.
func (f *fixture) readCAs() (file, inline []byte) {
	file, err := os.ReadFile(filepath.Join(f.settings.Dir, "ca.crt"))
	require.NoError(f.t, err)
	text, err := os.ReadFile(filepath.Join(f.settings.Dir, "kubeconfig"))
	require.NoError(f.t, err)
	var config struct {
		Clusters []struct {
			Cluster struct {
				CA []byte `json:"certificate-authority-data"`
			}
		}
	}
	require.NoError(f.t, json.Unmarshal(text, &config))
	return file, config.Clusters[0].Cluster.CA
}

func TestClientFiles_FollowTheClustersCA(t *testing.T) {
	f := setup(t)
	f.clusterCAFile = filepath.Join(t.TempDir(), "ca.crt")
	own, _ := f.readCAs()
	first, second := newPEM("CERTIFICATE", "first"), newPEM("CERTIFICATE", "second")
	hasCA := func(cluster []byte) bool {
		file, inline := f.readCAs()
		return bytes.Equal(file, slices.Concat(own, cluster)) && bytes.Equal(inline, file)
	}

	require.NoError(t, os.WriteFile(f.clusterCAFile, slices.Concat(newPEM("PRIVATE KEY", "secret"), first), 0o600))
	f.restart()
	require.True(t, hasCA(first), "the files must have the certificate, and not the key")

	require.NoError(t, os.WriteFile(f.clusterCAFile, second, 0o600))
	require.Eventually(t, func() bool {
		f.clock.Advance(10 * time.Second)
		return hasCA(second)
	}, waitTimeout, 10*time.Millisecond)
}
