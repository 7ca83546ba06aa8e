package sidecar

import (
	"cmp"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"

	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// DevOptions configure a sidecar for the dev authority of this machine.
type DevOptions struct {
	Authority string   // directory of the dev authority
	DataDir   string   // empty: the directory sidecar in Authority, so that both are removed together
	Node      string   // empty: the name of the last start, or else the machine's
	Providers []string // NAME=URL
}

// Dev completes cfg for the authority that serves from o.Authority. It fails with
// defaultpath.ErrNotServing when none does.
func Dev(o DevOptions, cfg *Config) (defaultpath.DevAuthority, error) {
	if err := addDevProviders(o.Providers, cfg); err != nil {
		return defaultpath.DevAuthority{}, err
	}
	dir, err := filepath.Abs(o.Authority)
	if err != nil {
		return defaultpath.DevAuthority{}, err
	}
	a, err := defaultpath.FindDev(dir)
	if err != nil {
		return a, err
	}
	if cfg.DataDir, err = filepath.Abs(cmp.Or(o.DataDir, cfg.DataDir, filepath.Join(dir, "sidecar"))); err != nil {
		return a, err
	}
	if socket := cfg.Socket(); len(socket) > defaultpath.MaxSocketPath {
		return a, cmdline.Usagef("--data-dir %q: is too long for the socket in it, which must have at most %d characters: name a shorter directory", cfg.DataDir, defaultpath.MaxSocketPath)
	}
	cfg.Authority = AuthorityConfig{Addresses: []string{a.Nodes}, OperatorAPIAddress: a.OperatorAPI, CAFile: a.CA, JoinTokenFile: a.JoinTokenFile}
	cfg.Node = cmp.Or(o.Node, cfg.Node, defaultDevNodeName(cfg.DataDir))
	return a, nil
}

// addDevProviders adds the providers of the command line, each checked by itself so that
// a problem names what was typed.
func addDevProviders(texts []string, cfg *Config) error {
	for _, text := range texts {
		name, url, ok := strings.Cut(text, "=")
		if !ok || name == "" || !strings.Contains(url, "://") {
			return cmdline.Usagef("--provider %q: must read NAME=URL with a URL that starts with connect://, http://, https://, tcp:// or unix://, for example plans=http://127.0.0.1:8080", text)
		}
		p := ProviderConfig{Name: name, URL: url}
		if _, err := (Config{DataDir: cfg.DataDir, Providers: []ProviderConfig{p}}).buildProviders(); err != nil {
			return cmdline.Usagef("--provider %q: %s", text, strings.TrimLeft(strings.TrimPrefix(err.Error(), "[0]"), ".: "))
		}
		for _, other := range cfg.Providers {
			if other.Name == name {
				return cmdline.Usagef("--provider %q: there is a provider %s already, with the URL %s", text, name, other.URL)
			}
		}
		if err := p.checkEnvVarConflicts(cfg.Providers); err != nil {
			return cmdline.Usagef("--provider %q: name %w", text, err)
		}
		cfg.Providers = append(cfg.Providers, p)
	}
	return nil
}

// defaultDevNodeName is the name of the last start, since the certificate in dir is for that
// one, or else the first label of the machine's name.
func defaultDevNodeName(dir string) string {
	var last Ready
	if text, err := os.ReadFile(filepath.Join(dir, readyFile)); err == nil && json.Unmarshal(text, &last) == nil && last.Node != "" {
		return last.Node
	}
	host, err := os.Hostname()
	if err != nil {
		return "dev"
	}
	host, _, _ = strings.Cut(strings.ToLower(host), ".")
	if !identity.ValidName(host) {
		return "dev"
	}
	return host
}
