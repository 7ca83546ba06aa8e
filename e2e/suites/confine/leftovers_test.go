package confine_test

import "testing"

// exitUnfinishedWork ends a run whose script has exited with 0, and has left a service or a client.
const exitUnfinishedWork = 1

func TestEndings_OfLeftovers(t *testing.T) {
	m := enterMachine(t, []string{"nc", "adb", "ansible"}, "web=tcp://web2.shop.test:22")
	if m == nil {
		return
	}
	table := newEndingTable(m)
	table.start("harmless", listHarmlessLeftovers(), awaitExit)
	table.start("unfinished", listUnfinishedLeftovers(), awaitExit)
	table.rows.Wait()
}

const (
	plainRun    = `forgeyard run --scope $SCOPE --wait 2m -- bash -c "$JOB"`
	lockOnlyRun = `forgeyard run --lock-only --scope $SCOPE --wait 2m -- bash -c "$JOB"`
	// toWeb has the arguments of ssh for the address of that provider.
	toWeb = `-o HostKeyAlias=web2 -p ${FORGEYARD_ADDR_WEB#*:} ${FORGEYARD_ADDR_WEB%:*}`
)

func listHarmlessLeftovers() []ending {
	const (
		query   = `; psql -h localhost -p 5433 -c 'select 1'`
		ansible = `LC_ALL=C.UTF-8 ansible all -i web1, -m raw -a true </dev/null`
		adb     = `HOME=$PWD ADB_MDNS=0 adb start-server`
	)
	rows := []ending{
		{name: "ssh-agent", script: `eval "$(ssh-agent)"; ssh-add /run/user-key; ssh web1 true`},
		{name: "ssh -fNL", script: `ssh -fNL 5433:db:5432 web1` + query},
		{name: "ssh -fNL behind a bastion", script: `ssh -fNL 5433:db:5432 -J web2 web1` + query},
		{name: "ssh -fNL behind two bastions", script: `ssh -fNL 5433:db:5432 -J web1,web2 web1` + query},
		{name: "ssh -fNL without --confine", command: plainRun, script: `ssh -fNL 5433:db:5432 ` + toWeb + query},
		{name: "ssh -NL behind a bastion", script: `ssh -NL 5434:db:5432 -J web2 web1 & until nc -z localhost 5434; do sleep 0.1; done`}, // another row opens 5433 on the machine
		{name: "ssh -NL with a unix socket", script: `ssh -NL $PWD/db:db:5432 web1 & until [ -S db ]; do sleep 0.1; done`},
		{name: "ssh master in the background", script: `ssh -MN -S $PWD/master web1 & until ssh -S $PWD/master -O check web1; do sleep 0.1; done`},
		{name: "Ansible", script: ansible},
		{name: "Ansible behind a bastion", script: `ANSIBLE_SSH_CONTROL_PATH_DIR=$PWD ` + ansible + ` --ssh-common-args='-o ProxyJump=web2'`},
		{name: "Ansible without --confine", command: plainRun, script: ansible},
		{name: "adb", script: adb},
		{name: "adb without --confine", command: plainRun, script: adb},
		{name: "client of the job's own server", script: `nc -lkd localhost 7100 >started &
			until nc -z localhost 7100; do sleep 0.1; done; (echo hello; sleep 3600) | nc localhost 7100 & await_start`},
		{name: "ssh that the script kills", script: `ssh web1 "$LONG_COMMAND" & await_start; kill $!; wait`},
		{name: "ssh that bypasses the sidecar", command: lockOnlyRun, script: `ssh web1 "$LONG_COMMAND" & await_start`},
	}
	for i := range rows {
		rows[i].leaves = open
	}
	return rows
}

func listUnfinishedLeftovers() []ending {
	rows := []ending{
		{name: "service", leaves: open, script: `nohup python3 -m http.server 8099 &`},
		{name: "service without --confine", leaves: open, command: plainRun, script: `nohup python3 -m http.server 8099 &`},
		{name: "daemon on loopback", leaves: open, command: plainRun, script: `setsid -f python3 -m http.server -b 127.0.0.1 8098`},
		{name: "ssh", leaves: blocked, script: `ssh web1 "$LONG_COMMAND" & await_start`},
		{name: "ssh behind a bastion", leaves: blocked, script: `ssh -J web1 web2 "$LONG_COMMAND" & await_start`},
		{name: "ssh beside a tunnel", leaves: blocked, script: `open_tunnel; ssh web1 "$LONG_COMMAND" & await_start`},
		{name: "ssh without --confine", leaves: blocked, provider: "web", command: plainRun, script: `ssh ` + toWeb + ` "$LONG_COMMAND" & await_start`},
		{name: "idle database sessions", leaves: blocked, script: `open_session db; open_session db; open_session db`},
	}
	for i := range rows {
		rows[i].exitCode = exitUnfinishedWork
	}
	return rows
}
