package slowness_test

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/e2e/internal/slowdisk"
	"github.com/forgeyard/concurrency/e2e/internal/unit"
	"github.com/forgeyard/concurrency/e2e/relay"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const (
	configDir     = "/etc/forgeyard"
	authorityData = "/var/lib/forgeyard-authority"
	sidecarData   = "/var/lib/forgeyard-sidecar"

	rootUser      = 0
	authorityUser = 4710
	ciUser        = 4711

	waitTimeout = time.Minute
	// startTimeout is longer, because many cells start at once.
	startTimeout = 3 * time.Minute
)

// disk names the directory that is on a slow disk.
type disk int

const (
	noDisk       disk = iota
	nodeDisk          // the sidecar's data
	replicaDisk       // the restore marker file, and the embedded store
	postgresDisk      // the WAL
)

// prepareMachine does what the packages and systemd would do. Its arguments are the directory of the programs
// and the ids of the two users. All data is in memory, so that no other disk is slow.
const prepareMachine = `
rm -rf /etc/resolv.conf /etc/hosts /etc/nsswitch.conf ` + configDir + `
echo "127.0.0.1 localhost $(uname -n) ` + targetHost + `" >/etc/hosts
printf 'passwd: files\ngroup: files\nhosts: files dns\n' >/etc/nsswitch.conf
for address in ` + firstNameServer + ` ` + secondNameServer + `; do
	ip address add "$address/32" dev lo
	echo "nameserver $address" >>/etc/resolv.conf
done

add_user() { # NAME ID DATA-DIRECTORY
	sed -i "/^$1:/d" /etc/passwd /etc/group
	echo "$1:x:$2:$2::/nonexistent:/bin/sh" >>/etc/passwd
	echo "$1:x:$2:" >>/etc/group
	mkdir -p "$3"
	mount -t tmpfs -o "uid=$2,gid=$2,mode=700" tmpfs "$3"
}
grep -q ^forgeyard: /etc/group || echo forgeyard:x:4712: >>/etc/group
add_user forgeyard-authority "$1" ` + authorityData + `
add_user ci "$2" ` + sidecarData + `
install -d -o ci -m 700 /run/forgeyard-sidecar
install -d -m 1777 /run/tmp

mkdir /run/bin
for program in forgeyard forgeyard-supervisor forgeyard-authority forgeyard-sidecar; do
	touch "/run/bin/$program"
	mount --bind "$0/$program" "/run/bin/$program"
done
install -g ci -m 750 "$0/forgeyard-enter" /run/bin
setcap cap_sys_admin,cap_sys_chroot,cap_setpcap=p /run/bin/forgeyard-enter`

// team is the authority and one runner of docs/team.md, on one machine. No configuration file is edited.
type team struct {
	t            *testing.T
	logs         string
	names        *nameServer
	nodeLink     *relay.Relay   // from the sidecar to the authority
	postgres     *pgtest.Server // nil with the embedded store
	databaseLink *relay.Relay   // from the authority to Postgres
	slowDisk     *slowdisk.Disk // nil if the row has none
}

// prepareTeam sets up the machine, and starts none of the programs.
func prepareTeam(t *testing.T, bin string) *team {
	m := &team{t: t, logs: shortdir.NewForLogs(t)}
	ownnet.CoverFolders(t, "etc", "var")
	m.mustRun(rootUser, "sh", "-ec", prepareMachine, bin, fmt.Sprint(authorityUser), fmt.Sprint(ciUser))
	t.Setenv("PATH", "/run/bin:"+os.Getenv("PATH"))
	t.Setenv("TMPDIR", "/run/tmp")
	t.Setenv("HOME", "/nonexistent")
	m.names = startNameServer(t)
	return m
}

func startTeam(t *testing.T, bin string, r row) *team {
	m := prepareTeam(t, bin)
	switch r.disk {
	case nodeDisk:
		m.mountSlowDisk(sidecarData)
	case replicaDisk:
		m.mountSlowDisk(authorityData)
	case noDisk, postgresDisk:
	}
	store := "sqlite"
	if r.onPostgres {
		store = m.startPostgres(r.disk == postgresDisk)
	}
	m.startAuthority(store)
	m.startSidecar()
	return m
}

// mountSlowDisk covers a directory with a slow view of itself.
func (m *team) mountSlowDisk(dir string) {
	const backing = "/run/disk"
	require.NoError(m.t, os.Mkdir(backing, 0o700))
	require.NoError(m.t, unix.Mount(dir, backing, "", unix.MS_BIND, ""))
	mounted, err := slowdisk.Mount(backing, dir)
	require.NoError(m.t, err)
	m.t.Cleanup(mounted.Unmount)
	m.slowDisk = mounted
}

func (m *team) startPostgres(hasSlowDisk bool) (url string) {
	server, err := pgtest.New(m.t.Context(), pgtest.Options{})
	require.NoError(m.t, err)
	m.t.Cleanup(server.Stop)
	if hasSlowDisk {
		server.Kill()
		m.mountSlowDisk(filepath.Join(server.Dir, "data", "pg_wal"))
		m.t.Cleanup(server.Kill) // before the disk is unmounted
		require.NoError(m.t, server.Start(m.t.Context()))
	}
	m.postgres = server
	m.databaseLink = m.startRelay(server.Port)
	return m.formatStoreURL(m.databaseLink)
}

func (m *team) formatStoreURL(link *relay.Relay) string {
	return fmt.Sprintf("postgres://postgres@%s:%s/postgres?sslmode=disable", databaseHost, m.portOf(link))
}

func (m *team) startAuthority(store string) *cluster.Process {
	const config = configDir + "/authority.yaml"
	m.mustRun(rootUser, "forgeyard-authority", "init", "--host", authorityHost, "--store", store)
	if m.postgres != nil {
		m.mustRun(authorityUser, "forgeyard-authority", "migrate", "-c", config)
	}
	authority := m.start("authority", authorityUser, "forgeyard-authority", "serve", "-c", config)
	m.awaitSuccess(authority, "curl", "-fsS", "http://127.0.0.1:7402/readyz")
	m.nodeLink = m.startRelay(7400)
	return authority
}

// startSidecar pastes the join line without the flags that need systemd.
func (m *team) startSidecar() *cluster.Process {
	line := m.mustRun(rootUser, "forgeyard", "token", "create", "--tenant", "acme", "--join-line")
	line = strings.Replace(strings.TrimSpace(line), " --start", "", 1)
	m.mustRun(rootUser, "sh", "-ec", line+" --node runner --ports "+m.portOf(m.nodeLink)+",7401")
	sidecar := m.start("sidecar", rootUser, "env", m.formatSidecar(configDir+"/sidecar.yaml")...)
	m.awaitSuccess(sidecar, "forgeyard", "sidecar", "status", "--wait", "10s")
	return sidecar
}

// formatSidecar returns the command line with which root starts a sidecar for ci.
func (m *team) formatSidecar(config string) []string {
	return unit.FormatCommand(m.t, unit.Sidecar, "ci", "forgeyard-sidecar", "run", "-c", config)
}

func (m *team) startRelay(targetPort int) *relay.Relay {
	link, err := relay.New(fmt.Sprint("127.0.0.1:", targetPort))
	require.NoError(m.t, err)
	m.t.Cleanup(link.Close)
	return link
}

func (m *team) portOf(link *relay.Relay) string {
	_, port, err := net.SplitHostPort(link.Addr)
	require.NoError(m.t, err)
	return port
}

// start runs a program until the test ends. Its log has the name.
func (m *team) start(name string, user uint32, program string, args ...string) *cluster.Process {
	process, err := cluster.Start(cluster.Command{
		Name:    name,
		Path:    program,
		Args:    args,
		Dir:     m.logs,
		Prepare: func(cmd *exec.Cmd) { setUser(cmd, user) },
	})
	require.NoError(m.t, err)
	m.t.Cleanup(func() {
		if !hasEnded(process) {
			_ = process.Kill() // the result of the cell is known
		}
	})
	return process
}

// awaitSuccess repeats a command until the server is ready for it.
func (m *team) awaitSuccess(server *cluster.Process, program string, args ...string) {
	var err error
	poll.Until(startTimeout, time.Second, func() bool {
		_, err = m.run(rootUser, program, args...)
		return err == nil || hasEnded(server)
	})
	require.NoError(m.t, err, "%s is not ready: %s", server.Name, server.Tail())
}

// run also returns the output of a command that fails.
func (m *team) run(user uint32, program string, args ...string) (stdout string, err error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(m.t.Context(), program, args...)
	cmd.Stderr = &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	setUser(cmd, user)
	out, err := cmd.Output()
	if err != nil {
		return string(out), fmt.Errorf("%s: %w: %s", program, err, &stderr)
	}
	return string(out), nil
}

func (m *team) mustRun(user uint32, program string, args ...string) (stdout string) {
	m.t.Helper()
	stdout, err := m.run(user, program, args...)
	require.NoError(m.t, err)
	return stdout
}

func setUser(cmd *exec.Cmd, user uint32) {
	cmd.Dir = "/"
	cmd.SysProcAttr.Credential = &syscall.Credential{Uid: user, Gid: user}
}

func hasEnded(p *cluster.Process) bool {
	select {
	case <-p.Gone():
		return true
	default:
		return false
	}
}

func (m *team) readCA() *x509.CertPool {
	ca := x509.NewCertPool()
	require.True(m.t, ca.AppendCertsFromPEM([]byte(poll.ReadText(configDir+"/ca.pem"))))
	return ca
}

func readAdminToken() string { return strings.TrimSpace(poll.ReadText(configDir + "/admin.token")) }

// query runs a command of the operator, and decodes its JSON.
func (m *team) query(response any, args ...string) {
	out := m.mustRun(rootUser, "forgeyard", append(args, "-o", "json")...)
	require.NoError(m.t, json.Unmarshal([]byte(out), response), out)
}

func (m *team) listBlockedScopes() (names []string) {
	var response struct{ Scopes *[]struct{ Scope string } }
	m.query(&response, "blocked", "--scope", "*")
	require.NotNil(m.t, response.Scopes)
	for _, s := range *response.Scopes {
		names = append(names, s.Scope)
	}
	return names
}

type uncertainPeriod struct {
	cause  nodehealth.Cause
	lasted time.Duration
}

func (m *team) listUncertainPeriods() (periods []uncertainPeriod) {
	var response struct {
		Nodes []struct {
			Health *struct {
				Uncertain []struct{ Cause, Lasted string }
			}
		}
	}
	m.query(&response, "nodes", "--health")
	require.Len(m.t, response.Nodes, 1)
	require.NotNil(m.t, response.Nodes[0].Health)
	for _, p := range response.Nodes[0].Health.Uncertain {
		lasted, err := time.ParseDuration(p.Lasted)
		require.NoError(m.t, err)
		periods = append(periods, uncertainPeriod{cause: nodehealth.Cause(p.Cause), lasted: lasted})
	}
	return periods
}
