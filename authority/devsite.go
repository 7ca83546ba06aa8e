package authority

import (
	"errors"
	"io/fs"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/setup"
	"github.com/forgeyard/concurrency/shared/guard/signed"
	"github.com/forgeyard/concurrency/shared/textfile"
)

// devSiteFile has the name of the site that served last.
const devSiteFile = "site.name"

// configureSite makes the key of a site. Without a name in cfg, the authority is the site that it was before.
func (d *Dev) configureSite(cfg *SiteConfig) error {
	if cfg.Name == "" {
		former, err := textfile.Read(d.pathInDir(devSiteFile))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		cfg.Name = strings.TrimSpace(string(former))
	}
	if d.siteName = cfg.Name; cfg.Name == "" || cfg.KeyFile != "" {
		return nil
	}
	key, err := signed.NewKeyFile()
	if err != nil {
		return err
	}
	cfg.KeyFile = d.pathInDir("pki", setup.SiteKeyFile)
	_, err = d.readOrCreateSecret(cfg.KeyFile, string(key))
	return err
}

// saveSiteName is called only after a successful start, so that a name which the store rejects is
// not kept.
func (d *Dev) saveSiteName() error {
	if d.siteName == "" {
		return nil
	}
	return writePrivateFile(d.pathInDir(devSiteFile), []byte(d.siteName+"\n"))
}
