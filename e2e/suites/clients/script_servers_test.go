package clients_test

import (
	"crypto"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// companyCA verifies all servers. Every tool trusts it, as it would without Forgeyard.
const companyCA = "/etc/ssl/certs/ca-certificates.crt"

// sshServer has a user for deployments. Its systemctl and the hook of its repository report each version
// to the gateway, which can refuse or delay it.
const sshServer = `userdel deploy 2>/dev/null || true
rm -rf /srv/deploy /srv/shop /srv/blog /srv/uploads
useradd --home-dir /srv/deploy --shell /bin/sh --password '*' deploy
mkdir -p .ssh /run/sshd /srv/deploy/.ssh /srv/deploy/bin /srv/shop /srv/blog /srv/uploads
ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519
ssh-keygen -q -t ed25519 -N '' -f /run/host-key
cp .ssh/id_ed25519.pub /srv/deploy/.ssh/authorized_keys
echo "web1.example.com,web2.example.com,git.example.com $(cat /run/host-key.pub)" >.ssh/known_hosts
cat >/run/sshd.conf <<END
HostKey /run/host-key
MaxStartups 100
SetEnv PATH=/srv/deploy/bin:/usr/bin:/bin
Subsystem sftp internal-sftp
END
cat >/srv/deploy/bin/systemctl <<'END'
#!/bin/sh
exec curl -sSf -o /dev/null -d "$(readlink "/srv/$3/current")" https://api.example.com/restarts
END
git init -q --bare /srv/deploy/shop.git
cat >/srv/deploy/shop.git/hooks/pre-receive <<'END'
#!/bin/sh
exec curl -sSf -o /dev/null -d @- https://api.example.com/pushes
END
chmod +x /srv/deploy/bin/systemctl /srv/deploy/shop.git/hooks/pre-receive
chown -R deploy /srv/deploy /srv/shop /srv/blog /srv/uploads`

// postgresServer accepts connections from the network only with TLS. $programs is the folder of initdb.
const postgresServer = `install -d -o postgres /run/postgres
install -o postgres -m 600 ../server.pem ../server-key.pem /run/postgres
mkdir .postgresql
cp ` + companyCA + ` .postgresql/root.crt
cd /run/postgres
setpriv --reuid postgres "$programs/initdb" --no-sync --username deploy data
printf 'local all all trust\nhostssl all all all trust\n' >data/pg_hba.conf
cat >>data/postgresql.conf <<END
listen_addresses = '*'
unix_socket_directories = '/run/postgres'
ssl = on
ssl_cert_file = '/run/postgres/server.pem'
ssl_key_file = '/run/postgres/server-key.pem'
END`

func (m *machine) startServers() {
	certificate := m.issueCertificate()
	m.states = &stateBackend{}
	m.api = newGateway(m.t, map[string]http.Handler{
		"api.example.com":       http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "deployed\n") }),
		"kube.example.com:6443": startAPIServer(m.site),
		"s3.example.com":        startMinIO(m.site),
		stateHost:               m.states,
	})
	m.serveHTTPS("443", certificate)
	m.serveHTTPS("6443", certificate)
	m.runShell(sshServer)
	m.startRemote("sshd", "Server listening", "/usr/sbin/sshd", "-D", "-e", "-f", "/run/sshd.conf")
	m.startPostgres()
}

func (m *machine) issueCertificate() tls.Certificate {
	ca, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
	require.NoError(m.t, err)
	require.NoError(m.t, ca.Save(m.dir))
	names := []string{"api.example.com", "db.example.com", "kube.example.com", "s3.example.com", stateHost}
	certificate, err := ca.IssueServer(names, nil, time.Now(), 24*time.Hour)
	require.NoError(m.t, err)
	certificateFile, keyFile := filepath.Join(m.dir, "server.pem"), filepath.Join(m.dir, "server-key.pem")
	require.NoError(m.t, identity.WritePair(certificateFile, keyFile, certificate.Certificate, certificate.PrivateKey.(crypto.Signer)))
	m.runShell("install -D -m 644 ../ca.pem " + companyCA)
	m.setenv("NODE_EXTRA_CA_CERTS=" + companyCA)
	return certificate
}

func (m *machine) serveHTTPS(port string, certificate tls.Certificate) {
	listener, err := ownnet.OpenIn(serverNetwork, func() (net.Listener, error) { return net.Listen("tcp", net.JoinHostPort(serverAddress, port)) })
	require.NoError(m.t, err)
	server := &http.Server{Handler: m.api, TLSConfig: &tls.Config{Certificates: []tls.Certificate{certificate}}, ErrorLog: log.New(io.Discard, "", 0)}
	m.t.Cleanup(func() { server.Close() })
	go func() { _ = server.ServeTLS(listener, "", "") }()
}

// startRemote runs a server on the other machine, and returns when its log has the text ready.
func (m *machine) startRemote(name, ready, program string, args ...string) {
	server, err := cluster.Start(cluster.Command{Name: name, Path: program, Args: args, Dir: m.dir, Network: serverNetwork})
	require.NoError(m.t, err)
	m.t.Cleanup(func() {
		require.NoError(m.t, server.Signal(syscall.SIGQUIT)) // Postgres then ends its sessions too
		<-server.Gone()
	})
	waitUntil(m.t, name+" serves", func() bool {
		require.False(m.t, isClosed(server.Gone()), server.Tail())
		return strings.Contains(server.Tail(), ready)
	})
}

func (m *machine) startPostgres() {
	programs := strings.TrimSpace(m.runShell("pg_config --bindir 2>/dev/null || ls -d /usr/lib/postgresql/*/bin | tail -n 1"))
	m.runShell(joinLines("programs="+programs, postgresServer))
	m.startRemote("postgres", "ready to accept connections",
		"setpriv", "--reuid", "postgres", "--pdeathsig", "QUIT", programs+"/postgres", "-D", "/run/postgres/data")
	m.runShell(`psql -h /run/postgres -U deploy postgres -c 'CREATE DATABASE shop'`)
	m.query("CREATE TABLE orders (id int); CREATE TABLE versions (name text)")
}

// query runs SQL over the unix socket of the database.
func (m *machine) query(sql string) string {
	m.t.Helper()
	return strings.TrimSpace(m.runShell(`psql -h /run/postgres -U deploy shop -At -c "` + sql + `"`))
}
