package authority

import (
	"bytes"
	"errors"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/auth/join"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/quota"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/internal/monitor/doctor"
	"github.com/forgeyard/concurrency/authority/internal/monitor/webhook"
	"github.com/forgeyard/concurrency/authority/internal/replica"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing/otlp"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/text/textfile"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// EnvPrefix starts the environment variables of the configuration.
const EnvPrefix = "FORGEYARD_AUTHORITY"

// The kinds of stores.
const (
	StoreSQLite   = "sqlite"
	StorePostgres = "postgres"
)

// losslessFailover is the only value of store.failover.
const losslessFailover = "lossless"

// Config is the authority's configuration, as file, environment and flags give
// it.
type Config struct {
	Store          StoreConfig        `config:"store"`            // database of the leases
	Listen         ListenConfig       `config:"listen"`           // addresses of the listeners
	TLS            TLSConfig          `config:"tls"`              // certificates and keys, as PEM files
	ReceiptKeyFile string             `config:"receipt_key_file"` // file with a secret of 64 hexadecimal digits, the same on all replicas. Keys on further lines only verify; required
	Signing        SigningConfig      `config:"signing"`          // signed fencing tokens
	Site           SiteConfig         `config:"site"`             // this authority as one of several sites, the same on all replicas
	Timing         TimingConfig       `config:"timing"`           // timeouts and intervals
	Policy         policy.Config      `config:"policy"`           // rules for scopes and for idempotency keys
	Operators      OperatorsConfig    `config:"people"`           // users of the operator API and their roles
	Nodes          []access.NodeGrant `config:"nodes"`            // scopes that nodes may acquire. A node that no entry matches is limited to its tenants only
	Join           []join.Rule        `config:"join"`             // rules by which pods and CI jobs join with an identity token
	RolesFile      string             `config:"roles_file"`       // YAML file with more entries under `people` and `nodes`
	Quotas         quota.Config       `config:"quotas"`           // quotas and rate limits. The last rule that matches decides
	Devices        []inventory.Entry  `config:"devices"`          // inventory from which jobs get any free device by its labels
	Webhooks       []webhook.Entry    `config:"webhooks"`         // HTTP receivers of events, such as a blocked scope; the same on all replicas
	Retention      RetentionConfig    `config:"retention"`        // how long records are kept
	Dashboard      DashboardConfig    `config:"dashboard"`        // web pages on `listen.people`
	Doctor         DoctorConfig       `config:"doctor"`           // thresholds of the health checks
	Tracing        otlp.Config        `config:"tracing"`          // export of spans over OTLP/HTTP
	Log            LogConfig          `config:"log"`              // logging
	Profiling      bool               `config:"profiling"`        // serve `/debug/pprof/` on `listen.ops`, without authentication
}

// StoreConfig says where the records are.
type StoreConfig struct {
	Kind       string `config:"kind"`        // kind of database; one of: sqlite, postgres
	Path       string `config:"path"`        // database file, required for SQLite
	MarkerPath string `config:"memory_path"` // restore marker file, never restored with the database. Required, except on Postgres under the systemd unit or in the image. For SQLite, in another directory than `store.path`
	URL        string `config:"url"`         // connection URL, required for Postgres. It is never printed
	ListenURL  string `config:"listen_url"`  // Postgres URL that bypasses a pooler, for notifications between replicas; default: `store.url`
	MaxConns   int    `config:"max_conns"`   // maximum number of connections to Postgres, at least 2
	Failover   string `config:"failover"`    // declares that no failover of Postgres loses a commit; one of: lossless
}

// ListenConfig holds one address for each kind of caller.
type ListenConfig struct {
	Nodes       string `config:"nodes"`  // host:port for sidecars, with mutual TLS
	OperatorAPI string `config:"people"` // host:port of the operator API and the dashboard, with TLS
	Ops         string `config:"ops"`    // host:port for health checks and metrics, without TLS or authentication
}

// TLSConfig names PEM files.
type TLSConfig struct {
	Certificate string        `config:"certificate"`           // server certificate; required
	Key         string        `config:"key"`                   // private key of the server certificate; required
	CA          string        `config:"ca"`                    // CA that verifies the certificates of nodes; required
	NodeCAKey   string        `config:"node_ca_key"`           // private key of `tls.ca`. Without it, nodes cannot enrol here
	TrustDomain string        `config:"trust_domain"`          // trust domain in the certificates of nodes
	NodeLife    time.Duration `config:"node_certificate_life"` // lifetime of a node's certificate, at least 1h
}

// SigningConfig is for guards that trust signed tokens only.
type SigningConfig struct {
	KeyFile string        `config:"key_file"` // Ed25519 private keys as PEM, the same on all replicas. The first one signs. Without it, no token is signed
	Life    time.Duration `config:"life"`     // lifetime of a signed token, at least 1m
}

// TimingConfig holds the figures of DESIGN 4 that are the authority's.
type TimingConfig = replica.Timing

// OperatorsConfig lists the users of the operator API.
type OperatorsConfig struct {
	Tokens []access.Token  `config:"tokens"` // bearer tokens
	Users  []access.Member `config:"users"`  // users of the identity provider
	Groups []access.Member `config:"groups"` // groups of the identity provider
}

// RetentionConfig is the retention: it says how long rows are kept.
type RetentionConfig = replica.Retention

// LogConfig says what is logged and how.
type LogConfig struct {
	Level  string `config:"level"`  // lowest level that is logged; one of: debug, info, warn, error
	Format string `config:"format"` // format of log lines; one of: json, console
}

// DefaultConfig holds the defaults of DESIGN 4; addresses are loopback.
func DefaultConfig() Config {
	return Config{
		Store:     StoreConfig{Kind: StoreSQLite, MaxConns: 8},
		Listen:    ListenConfig{Nodes: "127.0.0.1:7400", OperatorAPI: "127.0.0.1:7401", Ops: "127.0.0.1:7402"},
		TLS:       TLSConfig{TrustDomain: identity.DefaultTrustDomain, NodeLife: 30 * 24 * time.Hour},
		Signing:   SigningConfig{Life: time.Hour},
		Site:      SiteConfig{DownFor: sites.DefaultDownFor},
		Timing:    replica.DefaultTiming(),
		Policy:    policy.DefaultConfig(),
		Retention: replica.DefaultRetention(),
		Dashboard: DashboardConfig{Enabled: true},
		Doctor:    doctor.DefaultLimits(),
		Log:       LogConfig{Level: "info", Format: "json"},
		Tracing:   otlp.DefaultConfig(),
	}
}

// FindPolicy returns the policy of s as an authority with this configuration
// uses it, with the origin of each value.
func (c Config) FindPolicy(s scope.Scope) policy.Found {
	return replica.NewPolicies(c.Policy, c.Timing).Find(s)
}

// roles are the rights of users and nodes. The file that roles_file names has this form.
type roles struct {
	Operators access.Directory   `config:"people"`
	Nodes     []access.NodeGrant `config:"nodes"`
}

// configuredRoles returns the entries of the configuration itself.
func (c Config) configuredRoles() roles {
	return roles{Operators: access.Directory{Tokens: c.Operators.Tokens, Users: c.Operators.Users, Groups: c.Operators.Groups}, Nodes: c.Nodes}
}

// readRoles returns the entries of the configuration and those of roles_file. It adds the
// problems of both to p.
func (c Config) readRoles(p *conffile.Problems) roles {
	all := c.configuredRoles()
	all.validate(p, "")
	if c.RolesFile == "" {
		return all
	}
	source := "roles_file " + c.RolesFile
	more, err := readRolesFile(c.RolesFile)
	p.Add(source, err)
	more.validate(p, source+": ")
	all = roles{
		Nodes: slices.Concat(all.Nodes, more.Nodes),
		Operators: access.Directory{
			Tokens: slices.Concat(all.Operators.Tokens, more.Operators.Tokens),
			Users:  slices.Concat(all.Operators.Users, more.Operators.Users),
			Groups: slices.Concat(all.Operators.Groups, more.Operators.Groups),
		},
	}
	if p.Err() == nil {
		for _, twice := range all.Operators.Problems() { // each file is valid by itself, so a token is in both
			p.Add(source, errors.New(twice.Text))
		}
	}
	return all
}

// readRolesFile refuses an empty file. It is more likely half written than meant, and it would lift
// the limits of every node.
func readRolesFile(path string) (r roles, err error) {
	text, err := textfile.Read(path)
	if err != nil {
		return r, err
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return r, errors.New("is empty: for a file without entries write {}")
	}
	err = conffile.Parse(&r, text)
	return r, err
}

func (r roles) validate(p *conffile.Problems, prefix string) {
	addProblems(p, prefix+"people.", r.Operators.Problems())
	addProblems(p, prefix, access.NodeProblems(r.Nodes))
}

func addProblems(p *conffile.Problems, prefix string, found []access.Problem) {
	for _, problem := range found {
		p.Add(prefix+problem.Path, errors.New(problem.Text))
	}
}

// passwordInQuery matches the parameters password and sslpassword of a Postgres URL.
var passwordInQuery = regexp.MustCompile(`(password=)[^&]*`)

// Render is the configuration in force as YAML, without secrets.
func (c Config) Render() ([]byte, error) {
	if u, err := url.Parse(c.Store.URL); err == nil && u.Scheme != "" {
		u.RawQuery = passwordInQuery.ReplaceAllString(u.RawQuery, "${1}xxxxx")
		c.Store.URL = u.Redacted()
	} else if c.Store.URL != "" {
		c.Store.URL = "redacted"
	}
	return yaml.Marshal(toYAMLValue(reflect.ValueOf(c)))
}

// toYAMLValue turns a configuration struct into ordered YAML by its `config` tags;
// durations read as they are written.
func toYAMLValue(v reflect.Value) any {
	if d, ok := v.Interface().(time.Duration); ok {
		return d.String()
	}
	switch v.Kind() {
	case reflect.Struct:
		return structToYAMLNode(v, false)
	case reflect.Slice:
		out := make([]any, 0, v.Len())
		for i := range v.Len() {
			out = append(out, entryToYAMLValue(v.Index(i)))
		}
		return out
	case reflect.Map:
		out := map[string]any{}
		for _, k := range v.MapKeys() {
			out[k.String()] = toYAMLValue(v.MapIndex(k))
		}
		return out
	case reflect.Pointer:
		if v.IsNil() {
			return nil
		}
		return toYAMLValue(v.Elem())
	default:
		return v.Interface()
	}
}

// entryToYAMLValue leaves out the keys that an entry of a list does not set. Read again, their zeros
// would be reported as having no effect.
func entryToYAMLValue(v reflect.Value) any {
	if v.Kind() == reflect.Struct {
		return structToYAMLNode(v, true)
	}
	return toYAMLValue(v)
}

func structToYAMLNode(v reflect.Value, omitUnset bool) *yaml.Node {
	out := &yaml.Node{Kind: yaml.MappingNode}
	for i := range v.NumField() {
		name := v.Type().Field(i).Tag.Get("config")
		value := toYAMLValue(v.Field(i))
		if name == "" || value == nil || omitUnset && v.Field(i).IsZero() {
			continue
		}
		var key, node yaml.Node
		key.SetString(name)
		if err := node.Encode(value); err != nil {
			node.SetString(err.Error())
		}
		out.Content = append(out.Content, &key, &node)
	}
	return out
}
