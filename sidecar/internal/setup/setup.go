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

	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/shared/text/textfile"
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
	Dir, DataDir           string   // absolute
	Socket                 string   // empty: the default
	Node                   string   // name of the node
	Hosts                  []string // of the authority's replicas; at least one
	NodePort, OperatorPort string
	Providers              []Provider
	CA                     []byte // as PEM
	JoinToken              string
	Group                  *int // may read the configuration and the token; nil: only this user may
	Replace                Replacement
}

// Replacement says which configuration Write may replace.
type Replacement int

// Each of these includes those before it.
const (
	ReplacePlaceholder Replacement = iota // the unchanged file of the package
	ReplaceIdentical                      // the one that Write would write
	ReplaceUnedited                       // any that Write has written
)

// Provider is a service that jobs reach through the sidecar.
type Provider struct{ Name, URL string }

// In returns the path of a file in Dir.
func (o Options) In(name string) string { return filepath.Join(o.Dir, name) }

// NodeAddresses returns the address for sidecars of each host.
func (o Options) NodeAddresses() []string { return o.joinHostsWithPort(o.NodePort) }

// OperatorAddresses returns the address of the operator API of each host.
func (o Options) OperatorAddresses() []string { return o.joinHostsWithPort(o.OperatorPort) }

func (o Options) joinHostsWithPort(port string) []string {
	var addresses []string
	for _, host := range o.Hosts {
		addresses = append(addresses, net.JoinHostPort(host, port))
	}
	return addresses
}

func (o Options) RenderConfig() ([]byte, error) {
	// YAML's double quotes have all escapes that Go writes for UTF-8.
	t, err := template.New(ConfigFile).Funcs(template.FuncMap{"quote": strconv.Quote}).Parse(configTemplate)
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
	if err := o.CheckWritable(); err != nil {
		return err
	}
	if err = os.Mkdir(o.Dir, 0o755); err == nil {
		err = os.Chmod(o.Dir, 0o755) // the service's user must enter it, whatever the umask
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if _, err := os.Stat(o.In(CAFile)); err != nil {
		if err := atomicfile.Write(o.In(CAFile), o.CA, 0o644); err != nil {
			return err
		}
	}
	if err := o.writePrivate(tokenFile, []byte(o.JoinToken+"\n")); err != nil {
		return err
	}
	return o.writePrivate(ConfigFile, config)
}

// CheckWritable fails with ErrExists if Write would.
func (o Options) CheckWritable() error {
	if err := checkExisting(o.In(ConfigFile), o.mayReplace); err != nil {
		return err
	}
	// On the authority's machine, the file has a second CA during a rotation.
	return checkExisting(o.In(CAFile), func(text []byte) bool { return bytes.Contains(textfile.PEM(text), textfile.PEM(o.CA)) })
}

func (o Options) mayReplace(config []byte) bool {
	switch {
	case isPlaceholder(config):
		return true
	case o.Replace == ReplaceIdentical:
		return o.rendersAs(config)
	case o.Replace == ReplaceUnedited:
		former, ok := o.withValuesOf(config)
		return ok && former.rendersAs(config)
	}
	return false
}

func (o Options) rendersAs(config []byte) bool {
	rendered, err := o.RenderConfig()
	return err == nil && bytes.Equal(rendered, config)
}

// withValuesOf returns o with the node, the authority and the providers of a configuration.
func (o Options) withValuesOf(config []byte) (_ Options, ok bool) {
	var file struct {
		Node      string
		Providers []Provider
		Authority struct {
			Addresses          []string
			OperatorAPIAddress string `yaml:"people_address"`
		}
	}
	if yaml.Unmarshal(config, &file) != nil {
		return o, false
	}
	// An address that cannot be split renders as another one.
	o.Node = file.Node
	o.Providers = file.Providers
	o.Hosts = nil
	_, o.OperatorPort, _ = net.SplitHostPort(file.Authority.OperatorAPIAddress)
	for _, address := range file.Authority.Addresses {
		host, port, _ := net.SplitHostPort(address)
		o.Hosts, o.NodePort = append(o.Hosts, host), port
	}
	return o, true
}

func isPlaceholder(config []byte) bool {
	return fmt.Sprintf("%x", sha256.Sum256(config)) == placeholderSHA256
}

// checkExisting rejects a file whose content is not acceptable.
func checkExisting(path string, isAcceptable func([]byte) bool) error {
	switch text, err := os.ReadFile(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !isAcceptable(text):
		return fmt.Errorf("%s %w", path, ErrExists)
	}
	return nil
}

// writePrivate gives the file to a group and not to a user, because operators change the unit's
// User= to that of their jobs, while its SupplementaryGroups= stays.
func (o Options) writePrivate(name string, text []byte) error {
	if o.Group == nil {
		return atomicfile.Write(o.In(name), text, 0o600)
	}
	return atomicfile.WriteAs(o.In(name), text, 0o640, func(f *os.File) error { return f.Chown(-1, *o.Group) })
}
