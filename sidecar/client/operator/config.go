package operator

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/text/textfile"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// config is the file that says how to reach the authority.
type config struct {
	Address   string `config:"address"`    // host:port of the operator API; required
	CA        string `config:"ca"`         // PEM file that verifies the authority. Without it and `ca_pem`, the CAs of the system do
	CAPEM     string `config:"ca_pem"`     // the text of such a file, instead of `ca`
	TokenFile string `config:"token_file"` // file with the bearer token. Give either this or `token`
	Token     string `config:"token"`      // the bearer token itself, instead of `token_file`

	Socket string            `config:"socket"` // socket of this site's sidecar on this machine, used with `--site` or after a redirect
	Sites  map[string]string `config:"sites"`  // paths of such files for other sites, by site name
}

func loadConfig(file string) (config, error) {
	var c config
	err := conffile.Load(&c, conffile.Sources{Path: file})
	return c, err
}

func (c config) checkFields(file string) error {
	var p conffile.Problems
	if c.Address == "" {
		p.Addf("address", "\"\": must not be empty in %s", file)
	}
	if (c.TokenFile == "") == (c.Token == "") {
		p.Addf("token_file", "%s must have either token_file or token", file)
	}
	if c.CA != "" && c.CAPEM != "" {
		p.Addf("ca", "%s must not have both ca and ca_pem", file)
	}
	return p.Err()
}

// loadRoots returns nil for the CAs of the system.
func (c config) loadRoots(file string) (*x509.CertPool, error) {
	if c.CA != "" {
		return identity.LoadPool(c.CA)
	}
	if c.CAPEM == "" {
		return nil, nil
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(textfile.PEM([]byte(c.CAPEM))) {
		return nil, fmt.Errorf("ca_pem in %s: holds no certificate: copy the file again", file)
	}
	return pool, nil
}

func (c config) readToken(file string) (string, error) {
	if c.TokenFile != "" {
		return conffile.ReadSecret(c.TokenFile)
	}
	return conffile.ParseSecret("token in "+file, c.Token)
}

// resolveRelativeTo resolves a relative path against the directory of file, and ~/ against the home
// directory.
func resolveRelativeTo(file, path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	if rest, isInHome := strings.CutPrefix(path, "~/"); isInHome {
		if home, err := os.UserHomeDir(); err == nil {
			return filepath.Join(home, rest)
		}
	}
	return filepath.Join(filepath.Dir(file), path)
}

// findRelativeTo is resolveRelativeTo, but keeps a path that exists in the working directory, because
// files in use rely on that.
func findRelativeTo(file, path string) string {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return resolveRelativeTo(file, path)
	}
	return path
}
