package confine_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/relay"
)

// This file adds the events of an outage to the table of fence_test.go. Each job has a connection that is held
// through the outage, with a write that waits on it. All jobs of an event run at once, so an event takes only one
// holding for each way to connect. The four losses together cover every cell.

// outageEvent happens while the sidecar is cut off from the authority.
type outageEvent struct {
	name      string
	policy    scopePrefix
	grace     string
	happen    func(*outage)
	isResumed bool // the holds go on, so the writes must arrive
}

func listOutageEvents() []outageEvent {
	return []outageEvent{
		{name: "nothing", policy: usualPolicy, grace: "10m", happen: func(*outage) {}, isResumed: true},
		{name: "force release", policy: usualPolicy, grace: "10m", happen: (*outage).releaseByForce},
		{name: "successor", policy: freePolicy, grace: "10m", happen: (*outage).runSuccessors},
		{name: "restore", policy: usualPolicy, grace: "10m", happen: (*outage).restoreAuthority},
		{name: "end of the grace", policy: usualPolicy, grace: "8s", happen: (*outage).awaitEndOfGrace},
	}
}

func TestOneFence_HeldConnection(t *testing.T) {
	t.Parallel()
	for i, event := range listOutageEvents() {
		t.Run(event.name, func(t *testing.T) {
			f := enterFenceTable(t)
			if f == nil {
				return
			}
			o := f.prepareOutage(event)
			o.startJobs(i)
			o.begin()
			event.happen(o)
			o.link.Heal()
			for _, c := range o.connections {
				t.Run(c.cell, func(t *testing.T) {
					isAccepted := c.awaitResponse(t)
					require.Equal(t, event.isResumed, c.hasWritten("held"), "whether the held write has arrived:\n%s", c.Tail())
					require.Equal(t, event.isResumed, isAccepted, c.Tail())
				})
			}
		})
	}
}

type outage struct {
	*fenceTable
	link        *relay.Relay // from the sidecar to the authority
	connections []*heldConnection
}

const (
	backupFile     = "/run/authority-backup.db"
	borrowerSocket = "/run/borrower.sock"
)

func (f *fenceTable) prepareOutage(event outageEvent) *outage {
	link, err := relay.New("127.0.0.1:7400")
	require.NoError(f.t, err)
	f.t.Cleanup(link.Close)
	_, port, _ := net.SplitHostPort(link.Addr) // it listens there
	f.reconfigureSidecar(fmt.Sprintf("s/:7400/:%s/; $a session: {grace: %s}", port, event.grace))
	f.policy = event.policy
	return &outage{fenceTable: f, link: link}
}

// startJobs takes the holdings in turn.
func (o *outage) startJobs(firstHolding int) {
	borrower, err := net.ListenUnix("unix", &net.UnixAddr{Name: borrowerSocket})
	require.NoError(o.t, err)
	defer borrower.Close()
	holdings := listHoldings()
	for i, way := range listConnectings() {
		h := holdings[(firstHolding+i)%len(holdings)]
		j := o.startJob(o.t, h, way, `write /done first; /srv/scripts/lend `+borrowerSocket+` `+way.url)
		c := j.borrowConnection(borrower)
		c.scope = j.scopes[i/len(holdings)%h.scopes] // a holding that comes again loses its other scope
		c.cell = h.name + "/" + way.name
		if o.policy != freePolicy { // there, only a connection that has sent nothing is held
			c.write("second")
			require.True(o.t, c.awaitResponse(o.t), j.Tail())
		}
		o.connections = append(o.connections, c)
	}
}

// begin returns when each hold is suspended, and a write waits on each connection.
func (o *outage) begin() {
	o.link.Refuse()
	logged := len(o.readSidecarLog())
	for _, c := range o.connections {
		c.waitUntil("the hold is uncertain", func() bool { return hasLine(o.readSidecarLog()[logged:], c.scope, "uncertain", "hold suspended") })
		c.write("held")
	}
	for _, c := range o.connections {
		c.waitUntil("the hold is suspended", func() bool { return hasLine(o.readSidecarLog()[logged:], c.scope, "hold suspended") })
	}
}

func (o *outage) releaseByForce() {
	for _, c := range o.connections {
		o.run("sh", "-ec", forceRelease, c.scope)
	}
}

func (o *outage) runSuccessors() {
	const folder = "/run/successor"
	o.run("sh", "-ec", `forgeyard token create --tenant acme | forgeyard-sidecar init --node successor --ca-file /etc/forgeyard/ca.pem --dir $0`, folder)
	o.start(cluster.Command{Name: "successor", Path: "forgeyard-sidecar", Args: []string{"run", "-c", folder + "/sidecar.yaml"}})
	for _, c := range o.connections {
		o.run("FORGEYARD_SOCKET="+folder+"/sidecar/sidecar.sock", "forgeyard", "run", "--scope", c.scope, "--wait", "2m", "--", "true")
	}
}

// restoreAuthority takes a backup that has all the leases, and lacks only a later freeze.
func (o *outage) restoreAuthority() {
	const store = "/var/lib/forgeyard-authority/store"
	o.run("forgeyard-authority", "backup", "-c", authorityConfig, backupFile)
	o.run("forgeyard", "freeze", "acme/environment:other", "--new", "--until", "1h", "--reason", "later")
	require.NoError(o.t, o.authority.Stop())
	require.NoError(o.t, os.RemoveAll(store))
	o.run("install", "-D", "-m", "600", backupFile, store+"/authority.db")
	o.startAuthority()
}

func (o *outage) awaitEndOfGrace() {
	for _, c := range o.connections {
		c.waitUntil("the hold is lost", func() bool { return hasLine(o.readSidecarLog(), c.scope, `"lost"`) })
	}
}

// heldConnection is a connection that a job has opened. The test writes to it, because a run pauses its job in
// an outage. So it stands for data that is on its way then, and for a process that the pause misses.
type heldConnection struct {
	*fencedJob
	socket    net.Conn
	responses *bufio.Reader
	url       string
	cell      string
	scope     string // that the event is about
}

func (j *fencedJob) borrowConnection(l *net.UnixListener) *heldConnection {
	require.NoError(j.t, l.SetDeadline(time.Now().Add(waitTimeout)))
	lender, err := l.AcceptUnix()
	require.NoError(j.t, err, j.Tail())
	defer lender.Close()
	url, socket := receiveSocket(j.t, lender)
	return &heldConnection{fencedJob: j, socket: socket, responses: bufio.NewReader(socket), url: url}
}

func receiveSocket(t *testing.T, from *net.UnixConn) (text string, _ net.Conn) {
	data, control := make([]byte, 1000), make([]byte, unix.CmsgSpace(4))
	n, _, _, _, err := from.ReadMsgUnix(data, control)
	require.NoError(t, err)
	messages, err := unix.ParseSocketControlMessage(control)
	require.NoError(t, err)
	descriptors, err := unix.ParseUnixRights(&messages[0])
	require.NoError(t, err)
	file := os.NewFile(uintptr(descriptors[0]), "socket")
	defer file.Close()
	socket, err := net.FileConn(file)
	require.NoError(t, err)
	t.Cleanup(func() { socket.Close() })
	return string(data[:n]), socket
}

// write fails the test if the connection is no longer open.
func (c *heldConnection) write(text string) {
	request, err := http.NewRequest(http.MethodPost, c.url+"/done", strings.NewReader(c.name+" "+text))
	require.NoError(c.t, err)
	require.NoError(c.t, request.Write(c.socket), c.Tail())
}

// awaitResponse returns false if the sidecar has rejected the write, or has ended the connection.
func (c *heldConnection) awaitResponse(t *testing.T) (isAccepted bool) {
	require.NoError(t, c.socket.SetReadDeadline(time.Now().Add(waitTimeout)))
	response, err := http.ReadResponse(c.responses, nil)
	require.NotErrorIs(t, err, os.ErrDeadlineExceeded, c.Tail())
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}
