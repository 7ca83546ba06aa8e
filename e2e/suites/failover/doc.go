// Package failover runs jobs through failovers of a Postgres cluster under Patroni, with etcd and
// HAProxy, all on loopback and with the files of deploy/postgres.
//
// It holds tests only. The short form is one switchover, and TestConfinedJobs_OutlastIncidents, which needs root.
// That test runs jobs with ssh, psql and HTTPS beside 1,000 idle processes. They must outlast a hang of etcd, two
// kinds of crash of the primary, an outage of all replicas, and a reload and an upgrade of their sidecar.
//
// LONG=1 makes those outages longer. It adds further failovers with every kind of job, and prints the figures
// of deploy/postgres/README.md. Its controller needs `deploy/clients ready`.
package failover
