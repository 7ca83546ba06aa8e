package clients_test

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/promise"
)

// client is one tool, the server that it talks to, and its everyday commands.
type client struct {
	program
	server  server
	way     way
	nightly bool // one of its programs takes minutes to build

	connect  string // points it at the sidecar, at the start of each job
	prepare  string // makes its files, once and outside any job
	refusal  string // what it prints of a refusal, if that is not the reason
	commands []command
}

// program is a name in the table of the page.
type program struct {
	name    string
	needs   []string // on PATH
	version string   // a script that prints it
}

// server is a provider, and the profile that describes it.
type server struct {
	program
	profile string
	signed  bool // the sidecar adds no token to its requests
	start   func(*site) http.Handler
}

// way is the key of the provider that gives the client its address.
type way string

const (
	baseURL    way = ""
	ownAddress way = "own_address"
	ownSocket  way = "own_socket"
	intercept  way = "intercept"
)

// command is one thing that users type. Later commands build on earlier ones.
type command struct {
	kind    kind
	name    string // in the table
	script  string
	prints  string // when it ends as its kind says
	prepare string // runs once before it, outside any job
}

// kind is what the loss of the lease means for a command.
type kind int

const (
	fenced   kind = iota // works for the holder, and is refused after a loss
	unfenced             // works also after a loss
	broken               // fails also for the holder
)

// reason is a part of the sidecar's own words.
const reason = "was lost"

func allClients() []client {
	return slices.Concat(kubernetesClients(), registryClients(), s3Clients(), gitClients(), npmClients(), terraformClients(), githubClients(), stripeClients())
}

// tryAll runs the commands of each client against a server of its own.
func tryAll(t *testing.T, clients []client) {
	t.Parallel()
	for _, c := range clients {
		t.Run(c.name+" and "+c.server.name, func(t *testing.T) {
			t.Parallel()
			requirePrograms(t, c.nightly, slices.Concat(c.needs, c.server.needs)...)
			tr := newTrial(t, c)
			for _, command := range c.commands {
				if command.prepare != "" {
					tr.site.runShell(command.prepare)
				}
				if !t.Run(command.name, func(t *testing.T) { tr.checkCommand(t, command) }) {
					return
				}
			}
			tr.startJob(t, "true").release() // the last command has left the scope open too
			if *update {
				writeRow(t, c, tr.site.readVersion(c.version), tr.site.readVersion(c.server.version))
			}
		})
	}
}

// trial is a client with its server behind a sidecar.
type trial struct {
	*stack
	client   client
	recorder *recorder
}

func newTrial(t *testing.T, c client) *trial {
	t.Helper()
	s := newSite(t)
	rec := s.startRecorder(c.server.start(s), c.way == intercept)
	s.setenv("SERVICE=" + rec.url)
	provider := map[string]any{"name": "service", "url": rec.url, "profile": c.server.profile, "ca_file": rec.caFile}
	if c.way != baseURL {
		provider[string(c.way)] = true
	}
	s.runShell(c.prepare)
	return &trial{stack: newStack(s, provider), client: c, recorder: rec}
}

// checkCommand runs a command for a former holder, and then for the next one.
func (tr *trial) checkCommand(t *testing.T, c command) {
	script := joinLines(tr.client.connect, c.script)
	if c.kind != broken {
		tr.afterLoss(t, c, script)
	}
	holder := tr.startJob(t, script)
	code, printed := holder.runScript()
	holder.release()
	require.Equal(t, c.kind == broken, code != 0, "the holder's command ended with %d:\n%s", code, printed)
	require.Contains(t, printed, c.prints)
	arrivals := tr.recorder.takeArrivals()
	if c.kind == fenced {
		require.NotEmpty(t, arrivals, "the command changes nothing")
		token := holder.epoch
		if tr.client.server.signed {
			token = ""
		}
		for _, a := range arrivals {
			require.Equal(t, token, a.token, "the token of %s", a.request)
		}
	}
}

func (tr *trial) afterLoss(t *testing.T, c command, script string) {
	former := tr.startJob(t, script)
	former.revokeLease()
	code, printed := former.runScript()
	former.learnOfLoss()
	arrivals := tr.recorder.takeArrivals()
	if c.kind == unfenced {
		require.Zero(t, code, "the former holder's command failed:\n%s", printed)
		require.Contains(t, printed, c.prints)
		return
	}
	t.Logf("after the loss:\n%s", printed)
	if len(arrivals) > 0 {
		promise.Kept(t, fmt.Errorf("changes of a former holder have arrived: %v", arrivals))
	}
	require.NotZero(t, code, "the former holder's command reports success")
	require.Regexp(t, `\b`+cmp.Or(tr.client.refusal, reason)+`\b`, printed)
}

// libraryProgram is a Go library, as the program in the folder libraries uses it.
func libraryProgram(name, module string) program {
	return program{name, []string{"libraries"}, "libraries version " + module}
}
