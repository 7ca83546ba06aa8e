# Configuration of forgeyard-authority. Every key may be set by environment
# too: store.url is FORGEYARD_AUTHORITY_STORE_URL. Unknown keys are refused.
# Check it with: forgeyard-authority check-config -c authority.yaml

store:
  kind: postgres
  # The password belongs in the environment or in a service file, not here. Where a
  # standby can take over name every server: host-1:5432,host-2:5432. The primary is used.
  url: postgres://forgeyard@127.0.0.1:5432/forgeyard
  max_conns: 8
  # Only when url leads through a pooler: one connection past it, on which this
  # replica is notified of changes by others. Without it, nodes wait for their next heartbeat.
  # listen_url: postgres://forgeyard@127.0.0.1:5432/forgeyard
  # How far the database has come, so that a start notices an older copy: a file of this
  # replica alone, which is never restored together with the database.
  memory_path: /var/lib/forgeyard-authority/memory/postgres.json
  # Only if no failover can lose a commit. It then ends no lease, even if a replica dies with the primary.
  # failover: lossless
  # One machine without Postgres:
  # kind: sqlite
  # path: /var/lib/forgeyard-authority/store/authority.db
  # memory_path: /var/lib/forgeyard-authority/memory/outside.db

listen:
  nodes: 0.0.0.0:7400    # sidecars, mutual TLS
  people: 0.0.0.0:7401   # gRPC and JSON over TLS, bearer tokens
  ops: 127.0.0.1:7402    # /healthz /readyz /metrics, no authentication

tls:
  certificate: /etc/forgeyard/server.pem
  key: /etc/forgeyard/server-key.pem
  ca: /etc/forgeyard/ca.pem
  node_ca_key: /etc/forgeyard/ca-key.pem   # leave out where nodes get certificates elsewhere
  trust_domain: forgeyard
  node_certificate_life: 720h

# 64 hexadecimal digits, the same on every replica: openssl rand -hex 32
receipt_key_file: /etc/forgeyard/receipt.key

# For services that believe signed fencing tokens only. The same file on every
# replica: openssl genpkey -algorithm ed25519. The first key signs; all are published
# at https://<people>/v1/fencing-keys. To change it append the new one, move it to the
# top when every service has read the set, and remove the old one after life.
# signing:
#   key_file: /etc/forgeyard/signing.pem
#   life: 1h   # of a token; sidecars renew it in time

# For one of several authorities that share scopes. See docs/operate/sites.md. Name and key are the
# same on every replica: forgeyard-authority site-key /etc/forgeyard/site.pem
# Every replica must reach listen.people of the other sites, without a proxy.
# site:
#   name: east
#   key_file: /etc/forgeyard/site.pem
#   down_for: 1m   # another site must have been down so long before a take-over; at least 10s
#   ca_file: /etc/forgeyard/sites-ca.pem   # if another site's certificate is from neither its tls.ca nor a CA of this system

timing:
  max_ttl: 1m
  lock_delay: 2500ms   # sidecars with a longer ttl need more: their margin + this >= 500ms + ttl/5
  interval: 5s
  sweep: 1s

policy:
  version: 1
  # scopes:                     # a tenant with an entry can acquire only these
  #   - acme/environment:prod
  #   - acme/environment:preview-*
  rules:
    - match: "*/environment:*"
      why: remote work ends within this time, so the next job may start after a cancel, a crash or a lost runner
      reopen_after: &time 5m
      reopen_covers: interruptions
    # The deployments that `forgeyard convert` prints get the same time.
    - {match: "*/workflow-group:github:*", reopen_after: *time, reopen_covers: interruptions}
    - {match: "*/custom:gitlab:*", reopen_after: *time, reopen_covers: interruptions}
    - {match: "*/custom:buildkite:*", reopen_after: *time, reopen_covers: interruptions}
    - {match: "*/custom:azure:*", reopen_after: *time, reopen_covers: interruptions}
    - {match: "*/custom:jenkins:*", reopen_after: *time, reopen_covers: interruptions}
    - match: acme/environment:preview-*
      why: previews are rebuilt from nothing, an interrupted one needs no inspection
      on_unclean_end: free
      max_hold: 2h
    # - match: acme/workflow-group:*
    #   why: four big runners
    #   max_parallel: 4
    #   mode: cancel-previous   # unless the request names another
    # - match: acme/environment:staging
    #   why: a running deployment finishes, and only the newest of the others follows
    #   mode: latest
    # - match: acme/test-account:*
    #   why: smoke tests may pass a suite that waits for all accounts
    #   pass_for: 10m
    #   max_hold: 15m   # the suite loses at most both times together
    # - match: acme/environment:prod
    #   why: its provider checks no token, so a pause between check and send must be harmless
    #   on_unclean_end: reconcile
    #   confirm: per-effect   # one round trip more for each effect
    #   confine: required     # only for `forgeyard run --confine`
    #   check: allowed        # `forgeyard run --check` may reopen it
    #   reopen: anyone        # operators: no user or check on a node may reopen it
  # How operations treat their idempotency keys.
  # operations:
  #   - match: acme/release.*
  #     why: publishing twice is never what somebody wants
  #     on_duplicate: reject    # else a retry gets the first outcome
  #     retention: 168h         # else 9600h

people:
  tokens:
    # sha256 of the token: printf %s "$TOKEN" | sha256sum
    # The runbook needs these rights. docs/operate/roles.md lists the roles.
    - name: oncall
      sha256: 3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b8550
      roles: [concurrency.admin]
      tenants: ["*"]
    # - name: staging-oncall
    #   sha256: ...
    #   grants:
    #     - roles: [concurrency.read]
    #       tenants: [acme]
    #     - roles: [concurrency.force_release]
    #       scopes: ["acme/environment:staging-*"]

# A node whose name matches may acquire only what its entries list.
# nodes:
#   - match: preview-*
#     acquire: ["acme/environment:preview-*"]

# Pods and CI jobs that may join with their identity token. See docs/operate/nodes.md.
# join:
#   - issuer: https://gitlab.com        # or keys_file: a JSON Web Key Set
#     # ca: /etc/forgeyard/issuer-ca.pem
#     audience: forgeyard
#     claims: {project_id: "815", ref_type: branch, ref: main, ref_protected: "true", pipeline_source: push}
#     tenants: [acme]
#     nodes: [job-*]                    # no join token can take these names
#     node_from_claims: job-{job_id}
#     certificate_life: 12h

# More entries of people and nodes. A reload reads this file too.
# roles_file: /etc/forgeyard/roles.yaml

# For each tenant or node that matches. The last rule that matches decides.
# quotas:
#   tenants:
#     - match: "*"
#       max_leases: 500    # held, or asked for by waiting requests
#       max_waiting: 200
#       rate: 50           # requests a second, at each replica
#       burst: 100
#   nodes:
#     - match: runner-*
#       max_leases: 20

# The inventory, from which jobs get any free device: forgeyard run --any model=pixel8
# devices:
#   - scope: acme/device:rack-1
#     labels: {model: pixel8, serial: P8-001}
#     nodes: [lab-1]

# Who is told when a scope needs an operator. See docs/operate/notifications.md.
# webhooks:
#   - name: prod-on-call
#     scopes: ["acme/environment:prod*"]
#     events: [blocked, approval-needed]   # default: all
#     format: json                         # or slack
#     url_file: /etc/forgeyard/webhook.url
#     secret_file: /etc/forgeyard/webhook.key

retention:
  commands: 24h
  ended: 720h
  audit: 9600h

# The pages on listen.people. See docs/operate/dashboard.md.
dashboard:
  enabled: true
  # url: https://forgeyard.example.com     # where browsers reach it; needed for oidc
  # embed_in: [https://ci.example.com]     # may frame the page of a waiting job
  # oidc:
  #   issuer: https://login.example.com
  #   client_id: forgeyard
  #   client_secret_file: /etc/forgeyard/oidc.secret
  #   trust_email: false                   # see docs/operate/single-sign-on.md

# The thresholds of `forgeyard doctor`. docs/reference/doctor.md has the checks.
doctor:
  long_wait: 15m
  queue_window: 5m
  unused_reservation: 1h
  certificate: 720h
  slow_store: 500ms
  long_transaction: 10m
  # ignore: [standby]   # checks that are switched off

# Spans for an OpenTelemetry collector, over OTLP/HTTP. Off without an endpoint. See docs/operate/tracing.md.
tracing:
  # endpoint: https://collector.internal:4318
  # ca_file: /etc/forgeyard/collector-ca.pem
  # headers_file: /etc/forgeyard/collector.headers
  sample_percent: 100

# Serve profiles for `go tool pprof` at listen.ops, without authentication. See docs/operate/monitoring.md.
profiling: false

log:
  level: info
  format: json
