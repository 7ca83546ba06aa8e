# The settings of a Patroni cluster that the authority is tested with. Apply them with:
#   patronictl edit-config --apply patroni.yaml
ttl: 30 # a primary that dies is replaced after at most this long
loop_wait: 2
retry_timeout: 10
synchronous_mode: true
# store.failover: lossless needs this. Commits stop while no standby is up, so run three members.
synchronous_mode_strict: true
postgresql:
  use_pg_rewind: true
  parameters:
    wal_retrieve_retry_interval: 500ms
