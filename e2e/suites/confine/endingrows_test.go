package confine_test

// The rules of these rows are in docs/reference/proxy.md, "The outcome of a raw connection".

func listSuccesses() []ending {
	return []ending{
		{name: "POST", leaves: open, script: `curl -d v41 $PLAIN/done`},
		{name: "POST over TLS", leaves: open, script: `curl -d v41 $TLS/done`},
		{name: "POST over HTTP2", leaves: open, script: `test "$(curl -d v41 -w '%{http_version}' $HTTP2/done)" = 2`},
		{name: "Python", leaves: open, script: `python3 -c "import urllib.request; urllib.request.urlopen('$TLS/done', b'v41')"`},
		{name: "ssh", leaves: open, script: `ssh web1 true`},
		{name: "scp", leaves: open, script: `seq 200000 >a; scp a web1:$PWD/b`},
		{name: "rsync", leaves: open, script: `seq 200000 >a; rsync a web1:$PWD/b`},
		{name: "psql", leaves: open, script: `psql -c 'create temporary table releases (name text)'`},

		{name: "health loop", leaves: open, script: `curl -d v41 $PLAIN/done; until curl --max-time 1 $PLAIN/health; do :; done`},
		{name: "health loop over TLS", leaves: open, script: `curl -d v41 $TLS/done; until curl --max-time 1 $TLS/health; do :; done`},
		{name: "health loop over HTTP2", leaves: open, script: `curl -d v41 $HTTP2/done; until curl --max-time 1 $HTTP2/health; do :; done`},
		{name: "health check that the server drops", leaves: open, script: `curl $PLAIN/drop || curl $TLS/drop || curl $TLS/done`},
		{name: "part of a download over TLS", leaves: open, script: `curl $TLS/download | head -c 1 >part`},
		{name: "port probes", leaves: open, script: `nc -z web1 22; nc -z db 5432; nc -z api 8001; ssh-keyscan web1`},
		{name: "command that ends its own ssh session", leaves: open, script: `ssh web1 'kill -9 $PPID' || test $? = 255`},
		{name: "tunnel left behind", leaves: open, script: `open_tunnel; psql -h localhost -p 5433 -c 'select 1'`},
		{name: "tunnel that a trap kills", leaves: open, script: `open_tunnel; trap "kill -9 $!" EXIT; psql -h localhost -p 5433 -c 'select 1'`},
		{name: "ControlPersist", leaves: open, script: `open_master; open_master`},
	}
}

// listIdleTimeouts has jobs that wait until HAProxy has ended their connection.
func listIdleTimeouts() []ending {
	return []ending{
		{name: "kept-alive connection found closed", leaves: open, script: `keepalive http://api.shop.test:8100`},
		{name: "kept-alive TLS connection found closed", leaves: open, script: `keepalive https://api.shop.test:8101`},
		{name: "kept-alive TLS connection found reset", leaves: open, script: `keepalive https://api.shop.test:8201`},
		{name: "HTTP2 connection closed", leaves: open, script: `NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt node -e '
			require("http2").connect("https://api.shop.test:8102").request({":method": "POST", ":path": "/done"}).end("v41").resume()'`},
		// The wrapper of ss would show the connections of the machine.
		{name: "database session reset", leaves: open, script: `open_session db 6432; until [ -z "$(/usr/bin/ss -Htn state established)" ]; do sleep 0.1; done`},
	}
}

func listSuccessesWithRemoteWork() []ending {
	return []ending{
		// The sidecar can read these writes.
		{name: "POST that the server drops", leaves: blocked, script: `curl -d v41 $PLAIN/drop || true`},
		{name: "POST given up", leaves: blocked, script: `give_up curl -d v41 $PLAIN/hang || true`},
		{name: "POST left behind", leaves: blocked, exitCode: exitUnfinishedWork, script: `curl -d v41 $PLAIN/hang & await_start`},
		{name: "POST dropped after a GET on its connection", leaves: blocked, script: `curl $PLAIN/done --next -X POST $PLAIN/drop || true`},

		// The price of trusting the exit code.
		{name: "POST over TLS given up", leaves: open, script: `give_up curl -d v41 $TLS/hang || true`},
		{name: "statement given up", leaves: open, script: `give_up psql -c "$LONG_STATEMENT" || true`},
	}
}

func listFailures() []ending {
	return []ending{
		{name: "404", leaves: open, exitCode: 22, script: `curl -d v41 $PLAIN/missing`},
		{name: "404 over TLS", leaves: open, exitCode: 22, script: `curl -d v41 $TLS/missing`},
		{name: "404 over HTTP2", leaves: open, exitCode: 22, script: `curl -d v41 $HTTP2/missing`},
		{name: "closed port", leaves: open, exitCode: 7, script: `curl -d v41 api:8081`},
		{name: "wrong certificate", leaves: open, exitCode: 60, script: `curl -d v41 https://web1.shop.test:8001/done`},
		{name: "remote command", leaves: open, exitCode: 3, script: `ssh web1 'exit 3'`},
		{name: "ssh login", leaves: open, exitCode: 255, script: `ssh nobody@web1 true`},
		{name: "rsync", leaves: open, exitCode: 23, script: `rsync web1:missing .`},
		{name: "statement", leaves: open, exitCode: 1, script: `psql -c 'select from missing'`},
		{name: "database login", leaves: open, exitCode: 2, script: `psql -d missing -c 'select 1'`},
		{name: "local step after writes", leaves: open, exitCode: 1, script: `ssh web1 true; curl -d v41 $TLS/done; false`},
		{name: "local step beside an ssh master", leaves: open, exitCode: 1, script: `open_master; pass_a_second; false`},
		{name: "health check given up", leaves: interrupted, exitCode: 124, script: `curl -d v41 $PLAIN/done; give_up curl $PLAIN/hang`},
		{name: "pipefail in a download", leaves: open, exitCode: 23, script: `set -o pipefail; curl $PLAIN/download | head -c 1 >part`},

		// The sidecar cannot tell it from a write.
		{name: "health check over TLS given up", leaves: blocked, exitCode: 1, script: `give_up curl $TLS/hang || false`},
	}
}

func listFailuresWithRemoteWork() []ending {
	return []ending{
		{name: "POST given up", leaves: blocked, exitCode: 1, script: `give_up curl -d v41 $PLAIN/hang || false`},
		{name: "POST over TLS given up", leaves: blocked, exitCode: 1, script: `give_up curl -d v41 $TLS/hang || false`},
		{name: "POST over TLS that the server drops", leaves: blocked, exitCode: 1, script: `curl -d v41 $TLS/drop || false`},
		{name: "statement given up", leaves: blocked, exitCode: 1, script: `give_up psql -c "$LONG_STATEMENT" || false`},
		{name: "statement in a tunnel given up", leaves: blocked, exitCode: 1, script: `open_tunnel; give_up psql -h localhost -p 5433 -c "$LONG_STATEMENT" || false`},
		{name: "one of two parallel ssh", leaves: blocked, exitCode: 3, script: `ssh web1 "$LONG_COMMAND" & await_start; ssh web2 'exit 3'`},
		{name: "ssh that times out", leaves: blocked, exitCode: 124, script: `give_up ssh web1 "$LONG_COMMAND"`},

		// A limit: sshd acknowledges a command at once, and the script itself has closed the connection.
		{name: "ssh given up", leaves: open, exitCode: 1, script: `give_up ssh web1 "$LONG_COMMAND" || false`},
	}
}

func listCancels() []ending {
	return []ending{
		{name: "local work", leaves: open, script: `work_locally`},
		{name: "local work after writes", leaves: interrupted, script: `ssh web1 true; curl -d v41 $TLS/done; pass_a_second; work_locally`},
		{name: "local work just after a POST", leaves: interrupted, script: `curl -d v41 $PLAIN/done; work_locally`},
		{name: "download", leaves: open, script: `curl -o part $PLAIN/download`},
		{name: "GET without a response", leaves: open, script: `curl $PLAIN/hang`},
		{name: "loop of GETs", leaves: open, script: `while curl $PLAIN/done; do echo loop >>started; done`},
		{name: "loop of port probes", leaves: open, script: `while nc -z db 5432; do echo loop >>started; done`},
		{name: "connection that has sent nothing", leaves: open, script: `exec 3<>/dev/tcp/db/5432; work_locally`},

		// The sidecar cannot read these.
		{name: "download over TLS", leaves: blocked, script: `curl -o part $TLS/download`},
		{name: "upgrade", leaves: blocked, script: `curl -H 'Connection: Upgrade' -H 'Upgrade: websocket' $PLAIN/hang`},
		{name: "idle database session", leaves: blocked, script: `open_session db; work_locally`},
		{name: "idle tunnel", leaves: blocked, script: `open_tunnel; work_locally`},
		{name: "idle ssh master", leaves: blocked, script: `open_master; work_locally`},
	}
}

func listCancelsWithRemoteWork() []ending {
	return []ending{
		{name: "ssh", leaves: blocked, script: `ssh web1 "$LONG_COMMAND"`},
		{name: "ssh over a master", leaves: blocked, script: `open_master; ssh -o ControlPath="$PWD/master" web1 "$LONG_COMMAND"`},
		{name: "rsync", leaves: blocked, script: `rsync --rsync-path="$LONG_COMMAND; rsync" .curlrc web1:`},
		{name: "statement", leaves: blocked, script: `psql -c "$LONG_STATEMENT"`},
		{name: "statement in a tunnel", leaves: blocked, script: `open_tunnel; psql -h localhost -p 5433 -c "$LONG_STATEMENT"`},
		{name: "POST", leaves: blocked, script: `curl -d v41 $PLAIN/hang`},
		{name: "POST whose response goes on", leaves: blocked, script: `curl -d v41 -o part $PLAIN/download`},
		{name: "POST over TLS", leaves: blocked, script: `curl -d v41 $TLS/hang`},
		{name: "POST over HTTP2", leaves: blocked, script: `curl -d v41 $HTTP2/hang`},
		{name: "trap that exits with 0", leaves: blocked, script: `trap 'exit 0' TERM; ssh web1 "$LONG_COMMAND" & wait`},
		{name: "operation that the script polls", leaves: interrupted, script: `curl -d v41 $PLAIN/accept; pass_a_second; curl $PLAIN/hang`},
	}
}

// listPerEffectEndings has jobs that exit with 0, which decides nothing under this policy.
func listPerEffectEndings() []ending {
	return []ending{
		{name: "writes", leaves: open, policy: perEffectPolicy, script: `ssh web1 true; psql -c 'select 1'; curl -d v41 $TLS/done`},
		{name: "health check given up", leaves: open, policy: perEffectPolicy, script: `give_up curl $PLAIN/hang || true`},
		{name: "health check over TLS given up", leaves: blocked, policy: perEffectPolicy, script: `give_up curl $TLS/hang || true`},
		{name: "statement given up", leaves: blocked, policy: perEffectPolicy, script: `give_up psql -c "$LONG_STATEMENT" || true`},
	}
}

// listEndingsOfOtherClients has jobs that are not confined. The server resets their connection after a line.
func listEndingsOfOtherClients() []ending {
	const (
		unwrapped = `bash -c "$JOB"`
		acquire   = `eval "$(forgeyard acquire --scope $SCOPE --for 1h --wait 2m --with-key)"
			exec 3<>/dev/tcp/${FORGEYARD_ADDR_CONSOLE/://}; echo reboot >&3; cat <&3 || true; `
		python = `PYTHONPATH=/srv/scripts python3 -c "import contextlib, forgeyard, socket
with forgeyard.hold('$SCOPE', wait=120) as held, socket.create_connection(held.addresses['console'].split(':')) as console:
    console.sendall(b'reboot\n')
    with contextlib.suppress(ConnectionResetError): console.recv(1)
    `
	)
	rows := []ending{
		{name: "release that states success", leaves: open, script: acquire + `forgeyard release --succeeded`},
		{name: "release with the result 0", leaves: open, script: acquire + `FORGEYARD_JOB_RESULT=0 forgeyard release`},
		{name: "release without a result", leaves: blocked, script: acquire + `forgeyard release || true`},
		{name: "Python block that ends", leaves: open, script: python + `pass"`},
		{name: "Python block that raises", leaves: blocked, exitCode: 1, script: python + `raise RuntimeError"`},
	}
	for i := range rows {
		rows[i].command, rows[i].provider = unwrapped, "console"
	}
	return rows
}

func listDockerExits() []ending {
	return []ending{
		{name: "run", leaves: open, script: `docker run --rm --network none box true`},
		{name: "exec", leaves: open, script: `docker exec app true`},
		{name: "exec that fails", leaves: open, exitCode: 3, script: `docker exec app sh -c 'exit 3'`},
		{name: "detached exec", leaves: open, script: `docker exec -d app sleep 3600`},
		{name: "logs left behind", leaves: open, exitCode: exitUnfinishedWork, script: `docker logs -f app >started & await_start`},
		{name: "attached exec left behind", leaves: blocked, exitCode: exitUnfinishedWork, provider: "docker", script: execTool + ` >started & await_start`},
		{name: "attached exec given up", leaves: blocked, provider: "docker", script: `give_up ` + execTool + ` >started || true`},
	}
}

func listDockerCancels() []ending {
	return []ending{
		{name: "logs", leaves: open, script: `docker logs -f app >started`},
		{name: "exec", leaves: blocked, provider: "docker", script: execTool + ` >started`},
	}
}
