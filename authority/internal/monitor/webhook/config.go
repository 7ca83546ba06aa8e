package webhook

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/conffile"
)

const (
	formatJSON  = "json"
	formatSlack = "slack"

	maxWebhooks = 32 // each one reads the whole audit log
	minKeyBytes = 24
)

// Entry is one webhook in the configuration.
type Entry struct {
	Name       string   `config:"name"`        // name in logs and in the doctor. A webhook with a new name starts at the end of the audit log; required
	Scopes     []string `config:"scopes"`      // scope patterns, or `*` for all tenants; required
	Events     []string `config:"events"`      // events to send, of `blocked`, `reopened`, `quarantined`, `overdue`, `force-released` and `approval-needed`; default: all
	Format     string   `config:"format"`      // format of the body. Mattermost accepts `slack` too; one of: json, slack; default: `json`
	URLFile    string   `config:"url_file"`    // absolute path of a file with the URL of the receiver, which is a secret; required
	SecretFile string   `config:"secret_file"` // absolute path of a file with the signing key: at least 24 bytes in base64. Only the format `slack` works without one
}

// Endpoint is a valid Entry with the contents of its files.
type Endpoint struct {
	name, format, url string
	patterns, events  []string
	key               []byte // nil: messages are not signed
}

// overlapsPattern reports whether the endpoint wants a scope, or some scope of a pattern.
func (e Endpoint) overlapsPattern(text string) bool {
	return slices.ContainsFunc(e.patterns, func(pattern string) bool { return scope.Overlap(pattern, text) })
}

func (e Endpoint) wantsEvent(event string) bool {
	return len(e.events) == 0 || slices.Contains(e.events, event)
}

var validName = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,62}$`)

// LoadEndpoints reads the files that the entries name, and adds every problem to p.
func LoadEndpoints(entries []Entry, p *conffile.Problems) []Endpoint {
	if len(entries) > maxWebhooks {
		p.Addf("webhooks", "%d entries: must be at most %d", len(entries), maxWebhooks)
	}
	var out []Endpoint
	for i, entry := range entries {
		path := fmt.Sprintf("webhooks[%d].", i)
		if !validName.MatchString(entry.Name) {
			p.Addf(path+"name", "%q: must be 1 to 63 lower-case letters, digits and hyphens, and begin with a letter or digit", entry.Name)
		} else if slices.ContainsFunc(out, func(e Endpoint) bool { return e.name == entry.Name }) {
			p.Addf(path+"name", "%q: must differ from the names of the other webhooks", entry.Name)
		}
		out = append(out, loadEndpoint(entry, path, p))
	}
	return out
}

func loadEndpoint(entry Entry, path string, p *conffile.Problems) Endpoint {
	e := Endpoint{name: entry.Name, format: cmp.Or(entry.Format, formatJSON), events: entry.Events}
	if e.format != formatJSON && e.format != formatSlack {
		p.Addf(path+"format", "%q: must be %s or %s", e.format, formatJSON, formatSlack)
	}
	for _, event := range e.events {
		if !slices.Contains(allEvents(), event) {
			p.Addf(path+"events", "%q: must be one of %s", event, strings.Join(allEvents(), ", "))
		}
	}
	if len(entry.Scopes) == 0 {
		p.Addf(path+"scopes", `[]: must have a pattern, for example acme/environment:prod-*, or "*" for all tenants`)
	}
	for _, text := range entry.Scopes {
		if text != "*" {
			pattern, err := scope.ParsePattern(text)
			p.Add(path+"scopes", err)
			text = pattern.String()
		}
		e.patterns = append(e.patterns, text)
	}
	var err error
	e.url, err = readURL(entry.URLFile)
	p.Add(path+"url_file", err)
	if entry.SecretFile != "" || e.format != formatSlack {
		e.key, err = readKey(entry.SecretFile)
		p.Add(path+"secret_file", err)
	}
	return e
}

// readURL does not repeat a value that is no absolute path: it may be the URL itself.
func readURL(file string) (string, error) {
	if !filepath.IsAbs(file) {
		return "", errors.New("must be the absolute path of a file that has the URL of the receiver, because the URL is a secret")
	}
	text, err := conffile.ReadSecret(file)
	if err != nil {
		return "", err
	}
	if u, err := url.Parse(text); err != nil || u.Hostname() == "" || (u.Scheme != "https" && u.Scheme != "http") {
		return "", fmt.Errorf("%s: must have a URL that begins with https:// or http://", file)
	}
	return text, nil
}

func readKey(file string) ([]byte, error) {
	const prefix, advice = "whsec_", "write one with `openssl rand -base64 32`"
	if !filepath.IsAbs(file) {
		return nil, errors.New("must be the absolute path of a file that has the signing key: " + advice)
	}
	text, err := conffile.ReadSecret(file)
	if err != nil {
		return nil, err
	}
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(text, prefix))
	if err != nil || len(key) < minKeyBytes {
		return nil, fmt.Errorf("%s: must have at least %d bytes in base64: %s", file, minKeyBytes, advice)
	}
	return key, nil
}
