# The settings of a Patroni cluster that the authority is tested with. Apply them with:
#   patronictl edit-config --apply patroni.yaml
ttl: 30 # a primary whose machine dies is replaced after at most this long
loop_wait: 2
retry_timeout: 10
# If only Postgres crashes, Patroni waits this long for its recovery before it fails over. The default
# of 300 s is longer than session.grace, so a slow recovery would end every job.
primary_start_timeout: 30
# Without this, Patroni demotes a healthy primary when etcd hangs. With it, the primary stays while it
# reaches the REST API of every other member.
failsafe_mode: true
synchronous_mode: true
# store.failover: lossless needs this. Commits stop while no standby is up, so run three members.
synchronous_mode_strict: true
postgresql:
  use_pg_rewind: true
  parameters:
    wal_retrieve_retry_interval: 500ms
