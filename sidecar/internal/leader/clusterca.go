package leader

import (
	"bytes"
	"encoding/pem"
	"os"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/text/textfile"
)

// clusterCAInterval is how soon the files of the controller follow the provider's ca_file.
const clusterCAInterval = 10 * time.Second

// clientFiles keeps the cluster's CA in the files of the controller, after the sidecar's own. Controllers pass
// their CA on: kube-controller-manager publishes it to every namespace.
type clientFiles struct {
	settings      Settings
	address       string
	ownCA         []byte
	clusterCAFile string // empty: none
	log           *zap.Logger

	clusterCA []byte // as last written
	failing   bool   // the warning is logged
}

func (f *clientFiles) writeWithClusterCA(clusterCA []byte) error {
	if err := writeClientFiles(f.settings, f.address, slices.Concat(f.ownCA, clusterCA)); err != nil {
		return err
	}
	f.clusterCA = clusterCA
	return nil
}

// followClusterCA returns the time until its next run. The previous certificates stay while the file has none, as in
// the middle of its replacement. The proxy warns of that.
func (f *clientFiles) followClusterCA() time.Duration {
	present := readCertificates(f.clusterCAFile)
	if len(present) == 0 || bytes.Equal(present, f.clusterCA) {
		return clusterCAInterval
	}
	err := f.writeWithClusterCA(present)
	if err != nil && !f.failing {
		f.log.Warn("write the cluster's new CA for the controller", zap.String("dir", f.settings.Dir), zap.Error(err))
	}
	f.failing = err != nil
	return clusterCAInterval
}

// readCertificates returns nil if the file cannot be read. It leaves out other blocks: the file may have a
// private key, and everybody can read the copy.
func readCertificates(path string) []byte {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	var certificates []byte
	for block, rest := pem.Decode(textfile.PEM(content)); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			certificates = append(certificates, pem.EncodeToMemory(block)...)
		}
	}
	return certificates
}
