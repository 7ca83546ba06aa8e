package daemons

import "github.com/forgeyard/concurrency/e2e/cluster"

// PostgresReady is in the log of the server when it listens.
const PostgresReady = "ready to accept"

// PreparePostgres makes a database in /run/local-postgres that knows its users only by the socket, as that of a
// package does. /run/postgres-bin then has the programs of Postgres.
const PreparePostgres = `install -d -o postgres -m 2775 /run/postgresql
install -d -o postgres -m 700 /run/local-postgres
ln -s "$(pg_config --bindir 2>/dev/null || find /usr/lib/postgresql -name bin | sort | tail -n 1)" /run/postgres-bin
cd /
runuser -u postgres -- /run/postgres-bin/initdb --no-sync --auth peer /run/local-postgres
printf "listen_addresses = ''\nunix_socket_directories = '/var/run/postgresql'\nfsync = off\n" >>/run/local-postgres/postgresql.conf`

// PostgresCommand returns the server of that database. The name is that of its log.
func PostgresCommand(name string) cluster.Command {
	args := []string{"--reuid=postgres", "--pdeathsig=QUIT", "/run/postgres-bin/postgres", "-D", "/run/local-postgres"}
	return cluster.Command{Name: name, Path: "setpriv", Args: args}
}
