package setup

import (
	"bytes"
	_ "embed" // the template of the configuration
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"text/template"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/shared/guard/signed"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// The usual names of the restore marker file.
const (
	SQLiteMarkerFile   = "outside.db"
	PostgresMarkerFile = "postgres.json"
)

// ServerLife is how long a server certificate is valid: as long as the CA, whose key
// lies beside the server's. A shorter life would protect nothing, and would end every
// connection of the fleet one day.
const ServerLife = 10 * 365 * 24 * time.Hour

// ConfigFile is the name of the configuration. It is put in place last.
const ConfigFile = "authority.yaml"

//go:embed authority.yaml.tmpl
var configTemplate string

// file is one that Make makes.
type file struct {
	name    string
	mode    fs.FileMode
	service bool // belongs to the service's user; the others belong to the caller of Make
}

func listSetupFiles(site bool) []file {
	all := []file{
		{"ca.pem", 0o644, false}, {"ca-key.pem", 0o600, true},
		{"server.pem", 0o644, false}, {"server-key.pem", 0o600, true},
		{"receipt.key", 0o600, true}, {"signing.pem", 0o600, true},
		// operator.yaml is as private as the token that it points to, because the command uses the
		// first operator.yaml that it can read.
		{"admin.token", 0o600, false}, {"operator.yaml", 0o600, false},
	}
	if site {
		all = append(all, file{SiteKeyFile, 0o600, true})
	}
	return append(all, file{ConfigFile, 0o600, true})
}

// writeAllFiles makes the content of every file in the folder to.
func (o Options) writeAllFiles(to string) error {
	ca, err := identity.NewCA(o.Now, identity.DefaultTrustDomain)
	if err != nil {
		return err
	}
	in := func(name string) string { return filepath.Join(to, name) }
	if err := errors.Join(ca.Save(to), WriteServer(ca, o.Hosts, o.Now, ServerLife, in("server.pem"), in("server-key.pem"))); err != nil {
		return err
	}
	signing, err := signed.NewKeyFile()
	if err != nil {
		return err
	}
	token := access.NewSecret()
	operator, err := OperatorFile("localhost:7401", o.In("ca.pem"), o.In("admin.token"))
	if err != nil {
		return err
	}
	config, err := o.renderConfig(TokenEntry(o.Admin, token, access.Admin))
	if err != nil {
		return err
	}
	for name, text := range map[string][]byte{
		"receipt.key": []byte(NewReceiptKey() + "\n"), "signing.pem": signing,
		"admin.token": []byte(token + "\n"), "operator.yaml": operator, ConfigFile: config,
	} {
		if err := os.WriteFile(in(name), text, 0o600); err != nil {
			return err
		}
	}
	if o.Site != "" {
		if err := MakeSiteKey(in(SiteKeyFile), nil); err != nil {
			return err
		}
	}
	return o.applyModesAndSync(to)
}

// applyModesAndSync gives the files their modes and owners, and waits for the disk.
func (o Options) applyModesAndSync(dir string) error {
	for _, want := range listSetupFiles(o.Site != "") {
		f, err := os.Open(filepath.Join(dir, want.name))
		if err != nil {
			return err
		}
		err = f.Chmod(want.mode)
		if want.service && o.Owner != nil {
			err = errors.Join(err, f.Chown(o.Owner.UID, o.Owner.GID))
		}
		if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// renderConfig renders the configuration file.
func (o Options) renderConfig(admin access.Token) ([]byte, error) {
	t, err := template.New(ConfigFile).Funcs(template.FuncMap{"text": toYAMLScalar}).Parse(configTemplate)
	if err != nil {
		return nil, fmt.Errorf("write configuration: %w", err)
	}
	markerFile := SQLiteMarkerFile
	if o.StoreURL != "" {
		markerFile = PostgresMarkerFile // as without store.memory_path
	}
	var out bytes.Buffer
	err = t.Execute(&out, struct {
		Options
		Person                      access.Token
		File, StorePath, MarkerPath string
	}{o, admin, o.In(ConfigFile), filepath.Join(o.DataDir, "store", "authority.db"), filepath.Join(o.DataDir, "memory", markerFile)})
	return out.Bytes(), err
}

// toYAMLScalar writes a text as YAML, in quotes where it needs them.
func toYAMLScalar(text string) (string, error) {
	out, err := yaml.Marshal(text)
	return strings.TrimSpace(string(out)), err
}
