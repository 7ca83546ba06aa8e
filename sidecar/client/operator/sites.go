package operator

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// ErrUnknownSite says that a file does not name a site under `sites`.
var ErrUnknownSite = errors.New("no such site")

// Site is what the operator's file of one site says. Use FindSite.
type Site struct {
	File    string
	Address string // of its authority's operator API; may be empty
	Socket  string // of its sidecar on this machine; may be empty

	config config
}

// FindSite reads the file that an operator's file names for a site. A relative path in either of them
// counts from the directory of its file, so that no token of the working directory goes to another
// site. Errors: ErrUnknownSite, and those of reading.
func FindSite(file, name string) (Site, error) {
	first, err := loadConfig(file)
	if err != nil {
		return Site{}, err
	}
	if first.Sites[name] == "" {
		known := strings.Join(slices.Sorted(maps.Keys(first.Sites)), ", ")
		if known == "" {
			known = "none"
		}
		return Site{}, fmt.Errorf("%w: under sites, %s has %s", ErrUnknownSite, file, known)
	}
	own := resolveRelativeTo(file, first.Sites[name])
	c, err := loadConfig(own)
	if err != nil {
		return Site{}, fmt.Errorf("sites.%s in %s: %w", name, file, err)
	}
	c.CA, c.TokenFile = resolveRelativeTo(own, c.CA), resolveRelativeTo(own, c.TokenFile)
	return Site{File: own, Address: c.Address, Socket: resolveRelativeTo(own, c.Socket), config: c}, nil
}

// SiteNames returns the sites that an operator's file names. A file that cannot be read names none.
func SiteNames(file string) []string {
	c, _ := loadConfig(file)
	return slices.Sorted(maps.Keys(c.Sites))
}

// Connect prepares a client for the authority of the site, with the token of its own file.
func (s Site) Connect() (*Authority, error) { return s.config.connect(s.File) }
