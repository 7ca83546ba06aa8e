package confine_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// sessionScript has `open HOST`, which starts a database session, and `ask`, which uses it.
const sessionScript = `open() { coproc psql -At -h "$1" -U deploy postgres 2>&1; }
ask() { echo "select 'up';" >&"${COPROC[1]}"; read -r line <&"${COPROC[0]}"; echo "${line:0:2}"; }
take() { eval "$(forgeyard acquire --scope "acme/environment:$1" --for 1h --wait 2m 2>/dev/null)"; }
`

func TestInnerLeases_LeaveAnOrdinaryJobAlone(t *testing.T) {
	m := enterMachine(t, nil)
	if m == nil {
		return
	}
	for name, c := range map[string]struct{ script, want string }{
		"a session outlasts an inner lease": {
			`take one; open db; ask; forgeyard release 2>/dev/null; ask`, "up\nup\n",
		},
		"a session is older than an inner lease": {
			`open db; ask; take two; ask; forgeyard release 2>/dev/null; ask`, "up\nup\nup\n",
		},
		"nested runs side by side": {
			`for region in eu us ap; do
				for build in 1 2 3 4; do
					forgeyard run --scope acme/environment:$region --wait 2m -- sh -ec 'for i in 1 2 3; do curl -sSf -o /dev/null -d v41 api; done' || echo failed
				done &
			done; wait; echo done`, "done\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			got, log := m.runScript(t, m.confineCommand(), sessionScript+c.script)
			require.Equal(t, c.want, got.output, log)
			require.Empty(t, log)
		})
	}
	require.NotContains(t, m.run("forgeyard", "blocked"), "acme/")
}

func TestInnerLeases_FenceAJobThatHidesThem(t *testing.T) {
	m := enterMachine(t, nil)
	if m == nil {
		return
	}
	m.run("install", "../../../sidecar/client/python/forgeyard.py", "/srv/scripts/")
	const loseAndWrite = `
		curl -sSf -o /dev/null -d v41 api
		nsenter --net=/run/netns/machine bash -c "$FORCE_RELEASE" $S >/dev/null
		for try in $(seq 600); do curl -sf -o /dev/null -d v41 api || { echo refused; break; }; sleep 0.1; done`
	m.run("sh", "-ec", "touch /run/netns/machine; mount --bind /proc/self/ns/net /run/netns/machine")
	for name, script := range map[string]string{
		"an empty environment": `S=acme/environment:bare; env -i PATH=$PATH forgeyard acquire --scope $S --for 1h >/dev/null 2>&1`,
		"the JSON API": `S=acme/environment:json; curl -sSf -o /dev/null --unix-socket $FORGEYARD_SOCKET sidecar/v1/acquire \
			-d "{\"scope\": \"$S\", \"detach\": \"3600s\"}"`,
		"Python": `S=acme/environment:python; coproc env -C /srv/scripts python3 -c "import forgeyard, sys
with forgeyard.hold('$S'): print(flush=True); sys.stdin.read()" 2>/dev/null; read -r <&"${COPROC[0]}"`,
	} {
		t.Run(name, func(t *testing.T) {
			got, log := m.runScript(t, append([]string{"FORCE_RELEASE=" + forceRelease}, m.confineCommand()...), script+loseAndWrite)
			require.Equal(t, "refused\n", got.output, log)
		})
	}
}

// The script pauses its run, which would otherwise kill it a few seconds after the loss.
func TestInnerLeases_FenceARunThatStartsAfterALoss(t *testing.T) {
	m := enterMachine(t, nil)
	if m == nil {
		return
	}
	const script = `
		write() { forgeyard run --confine --scope acme/environment:inner --wait 2m -- curl -sf -o /dev/null -d v41 api/$1; }
		write before
		kill -STOP $RUN
		trap 'kill -CONT $RUN' EXIT
		bash -c "$FORCE_RELEASE" $FORGEYARD_SCOPE >/dev/null
		for try in $(seq 600); do forgeyard sidecar status | grep -q revoked && break; sleep 0.1; done
		write after`
	const run = `RUN=$$ exec forgeyard run --lock-only --scope acme/environment:outer --wait 2m -- "$@"`
	got, log := m.runScript(t, []string{"FORCE_RELEASE=" + forceRelease, "sh", "-c", run, "sh"}, script)
	received := strings.Join(got.servers, "\n")
	require.Contains(t, received, "POST api/before", log)
	require.NotContains(t, received, "POST api/after", log)
	require.Regexp(t, `refused a connection .* acme/environment:outer .* was lost`, got.output)
}
