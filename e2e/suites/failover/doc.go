// Package failover runs jobs through failovers of a Postgres cluster under Patroni, with etcd and
// HAProxy, all on loopback and with the files of deploy/postgres.
//
// It holds tests only. The short form is one switchover. LONG=1 adds every failover in the table of
// deploy/postgres/README.md, with every kind of job, and prints its figures. Its controller needs
// `deploy/clients ready`.
package failover
