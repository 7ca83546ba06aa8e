package sidecar

import (
	"os"
	"path/filepath"

	"github.com/forgeyard/concurrency/shared/conffile"
	"github.com/forgeyard/concurrency/shared/identity"
)

// CheckFiles tries what Run will need of the disk, as the user of this process. It
// reports every problem by its field, and changes nothing.
func (c Config) CheckFiles() error {
	var p conffile.Problems
	p.Add("data_dir", conffile.CheckFolder(c.DataDir))
	a := c.Authority
	if a.CertificateFile != "" {
		_, err := identity.LoadPair(a.CertificateFile, a.KeyFile)
		p.Add("authority.certificate_file", err)
	} else if !c.hasDataFile("node.pem") { // enrolled: a join token is spent, and may be gone
		_, err := conffile.ReadSecret(a.JoinTokenFile)
		p.Add("authority.join_token_file", err)
	}
	if a.CertificateFile != "" || !c.hasDataFile("authority-ca.pem") {
		_, err := identity.LoadPool(a.CAFile)
		p.Add("authority.ca_file", err)
	}
	return p.Err()
}

// hasDataFile reports whether an earlier start has left this file in the data directory.
func (c Config) hasDataFile(name string) bool {
	_, err := os.Stat(filepath.Join(c.DataDir, name))
	return err == nil
}
