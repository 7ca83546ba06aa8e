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

// site makes the key of a site. Without a name in cfg, the authority is the site that it was before.
func (d *Dev) site(cfg *SiteConfig) error {
	if cfg.Name == "" {
		former, err := textfile.Read(d.path(devSiteFile))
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
	cfg.KeyFile = d.path("pki", setup.SiteKeyFile)
	_, err = d.secret(cfg.KeyFile, string(key))
	return err
}

// rememberSite is for a start that has worked, so that a name which the store refuses is not kept.
func (d *Dev) rememberSite() error {
	if d.siteName == "" {
		return nil
	}
	return write(d.path(devSiteFile), []byte(d.siteName+"\n"))
}
