package setup

import (
	"bytes"
	"crypto/sha256"
	_ "embed" // the template of the configuration
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"text/template"

	"github.com/forgeyard/concurrency/shared/atomicfile"
)

// Names of the files in Options.Dir.
const (
	ConfigFile = "sidecar.yaml"
	CAFile     = "ca.pem"
	tokenFile  = "join.token"
)

// placeholderSHA256 identifies deploy/packages/sidecar/sidecar.yaml, which the packages install.
const placeholderSHA256 = "3a7ca17b995a4e11c2f17b4b7a642491450b372fcdebc23c0b84c27f7575b4c6"

//go:embed sidecar.yaml.tmpl
var configTemplate string

// ErrExists says that a file has content that Write would lose.
var ErrExists = errors.New("exists, and is not overwritten")

type Options struct {
	Dir, DataDir string   // absolute
	Socket       string   // empty: the default
	Node         string   // name of the node
	Hosts        []string // of the authority's replicas; at least one
	Providers    []Provider
	CA           []byte // as PEM
	JoinToken    string
	Group        *int // may read the configuration and the token; nil: only this user may
}

// Provider is a service that jobs reach through the sidecar.
type Provider struct{ Name, URL string }

// In returns the path of a file in Dir.
func (o Options) In(name string) string { return filepath.Join(o.Dir, name) }

func (o Options) RenderConfig() ([]byte, error) {
	// YAML's double quotes have all escapes that Go writes for UTF-8.
	t, err := template.New(ConfigFile).Funcs(template.FuncMap{"quote": strconv.Quote, "address": net.JoinHostPort}).Parse(configTemplate)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err = t.Execute(&out, o)
	return out.Bytes(), err
}

// Write writes the files. It fails with ErrExists before it changes any.
func Write(o Options) error {
	config, err := o.RenderConfig()
	if err != nil {
		return err
	}
	if _, err := checkExisting(o.In(ConfigFile), isPlaceholder); err != nil {
		return err
	}
	hasCA, err := checkExisting(o.In(CAFile), func(text []byte) bool { return bytes.Equal(text, o.CA) })
	if err != nil {
		return err
	}
	if err = os.Mkdir(o.Dir, 0o755); err == nil {
		err = os.Chmod(o.Dir, 0o755) // the service's user must enter it, whatever the umask
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if !hasCA {
		if err := atomicfile.Write(o.In(CAFile), o.CA, 0o644); err != nil {
			return err
		}
	}
	if err := o.writePrivate(tokenFile, []byte(o.JoinToken+"\n")); err != nil {
		return err
	}
	return o.writePrivate(ConfigFile, config)
}

func isPlaceholder(config []byte) bool {
	return fmt.Sprintf("%x", sha256.Sum256(config)) == placeholderSHA256
}

// checkExisting rejects a file whose content is not acceptable.
func checkExisting(path string, isAcceptable func([]byte) bool) (exists bool, err error) {
	switch text, err := os.ReadFile(path); {
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	case err != nil:
		return false, err
	case !isAcceptable(text):
		return true, fmt.Errorf("%s %w", path, ErrExists)
	}
	return true, nil
}

// writePrivate gives the file to a group and not to a user, because operators change the unit's
// User= to that of their jobs, while its Group= stays.
func (o Options) writePrivate(name string, text []byte) error {
	if o.Group == nil {
		return atomicfile.Write(o.In(name), text, 0o600)
	}
	return atomicfile.WriteAs(o.In(name), text, 0o640, func(f *os.File) error { return f.Chown(-1, *o.Group) })
}
