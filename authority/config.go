package authority

import (
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/quota"
	"github.com/forgeyard/concurrency/authority/internal/doctor"
	"github.com/forgeyard/concurrency/authority/internal/inventory"
	"github.com/forgeyard/concurrency/authority/internal/join"
	"github.com/forgeyard/concurrency/authority/internal/replica"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/shared/identity"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/tracing/otlp"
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
	Store          StoreConfig        `config:"store"`
	Listen         ListenConfig       `config:"listen"`
	TLS            TLSConfig          `config:"tls"`
	ReceiptKeyFile string             `config:"receipt_key_file"` // 64 hexadecimal digits, the same for all replicas
	Signing        SigningConfig      `config:"signing"`
	Site           SiteConfig         `config:"site"`
	Timing         TimingConfig       `config:"timing"`
	Policy         policy.Config      `config:"policy"`
	People         PeopleConfig       `config:"people"`
	Nodes          []access.NodeGrant `config:"nodes"`
	Join           []join.Rule        `config:"join"`       // who may join with an identity token
	RolesFile      string             `config:"roles_file"` // more entries for users and nodes
	Quotas         quota.Config       `config:"quotas"`
	Devices        []inventory.Entry  `config:"devices"` // the inventory, from which jobs get any device by its labels
	Retention      KeepConfig         `config:"retention"`
	Dashboard      DashboardConfig    `config:"dashboard"`
	Doctor         DoctorConfig       `config:"doctor"`
	Tracing        otlp.Config        `config:"tracing"`
	Log            LogConfig          `config:"log"`
	Profiling      bool               `config:"profiling"` // serve /debug/pprof/ at listen.ops
}

// StoreConfig says where the records are.
type StoreConfig struct {
	Kind       string `config:"kind"`
	Path       string `config:"path"`        // sqlite
	MemoryPath string `config:"memory_path"` // restore marker: never restored together with the database
	URL        string `config:"url"`         // postgres; holds a password, never printed
	ListenURL  string `config:"listen_url"`  // postgres, bypassing any pooler: for notices of other replicas; empty: url
	MaxConns   int    `config:"max_conns"`   // postgres
	Failover   string `config:"failover"`    // postgres; "lossless" declares that every failover has every commit
}

// ListenConfig holds one address for each kind of caller.
type ListenConfig struct {
	Nodes  string `config:"nodes"`  // sidecars: mutual TLS
	People string `config:"people"` // operator API: gRPC and JSON over TLS
	Ops    string `config:"ops"`    // plain HTTP: health and metrics
}

// TLSConfig names PEM files.
type TLSConfig struct {
	Certificate string        `config:"certificate"` // of the server
	Key         string        `config:"key"`
	CA          string        `config:"ca"`          // that nodes' certificates are checked against
	NodeCAKey   string        `config:"node_ca_key"` // key of ca, for enrolment; empty: nodes cannot enrol here
	TrustDomain string        `config:"trust_domain"`
	NodeLife    time.Duration `config:"node_certificate_life"`
}

// SigningConfig is for guards that trust signed tokens only.
type SigningConfig struct {
	KeyFile string        `config:"key_file"` // of package signed, the same for all replicas; empty: nothing is signed
	Life    time.Duration `config:"life"`     // of each token
}

// TimingConfig holds the figures of DESIGN 4 that are the authority's.
type TimingConfig = replica.Timing

// PeopleConfig lists the users of the operator API.
type PeopleConfig struct {
	Tokens []access.Token  `config:"tokens"`
	Users  []access.Member `config:"users"`
	Groups []access.Member `config:"groups"`
}

// KeepConfig is the retention: it says how long rows are kept.
type KeepConfig = replica.Retention

// LogConfig says what is logged and how.
type LogConfig struct {
	Level  string `config:"level"`
	Format string `config:"format"`
}

// DefaultConfig holds the defaults of DESIGN 4; addresses are loopback.
func DefaultConfig() Config {
	return Config{
		Store:     StoreConfig{Kind: StoreSQLite, MaxConns: 8},
		Listen:    ListenConfig{Nodes: "127.0.0.1:7400", People: "127.0.0.1:7401", Ops: "127.0.0.1:7402"},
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
