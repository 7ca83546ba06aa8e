# Configuration of forgeyard-sidecar. Every key may be set by environment too:
# session.ttl is FORGEYARD_SIDECAR_SESSION_TTL. Unknown keys are refused.
# Check it with: forgeyard-sidecar check-config -c sidecar.yaml

node: runner-1
place: eu-west-2c   # optional: zone, rack or lab, shown with the health of the node
data_dir: /var/lib/forgeyard-sidecar   # private; one sidecar has it, never copy it

authority:
  addresses: [authority-1.internal:7400, authority-2.internal:7400]
  # site: east   # refuse an authority whose site.name is another one, or that has none
  people_address: authority-1.internal:7401   # for enrolment
  ca_file: /etc/forgeyard/ca.pem
  join_token_file: /etc/forgeyard/join.token   # a join token, or the identity token of a pod or CI job
  # Instead of enrolment; read again for every connection, renewed by whoever
  # made them:
  # certificate_file: /etc/forgeyard/node.pem
  # key_file: /etc/forgeyard/node-key.pem

# interval < uncertain_after, uncertain_after + kill_grace < ttl - margin.
session:
  ttl: 15s
  interval: 3s
  uncertain_after: 9s
  kill_grace: 3s
  margin: 1s
  # While the authority is away, `forgeyard run` pauses its command. The command may
  # still continue this long after the hard deadline. With 0s it is ended.
  grace: 2m

settle_timeout: 30s

local:
  socket: /run/forgeyard-sidecar/local.sock

proxy:
  listen: 127.0.0.1:0   # any port; restarts take the former one, for the base URLs given out before
  ca_file: /run/forgeyard-sidecar/ca.pem   # written here, for clients of intercepted providers

providers:
  - name: deploy
    url: https://deploy.internal
    ca_file: /etc/forgeyard/ca.pem
    # fencing_signature: true   # it believes signed tokens only; the authority needs a signing key
    routes:
      - name: plan-write
        methods: [PUT]
        path: /plans/{name}
        kind: mutation
        retry_safety: idempotent
      - name: plan-delete
        methods: [DELETE]
        path: /plans/{name}
        kind: mutation
        retry_safety: inspect-before-retry
      - name: plan-read
        methods: [GET]
        path: /plans/{name}
        kind: read
      - name: shell
        path: /machines/{name}/shell
        kind: mutation
        upgrade: true   # may become a tunnel, which is closed when the hold ends
  # What is known of a kind of provider: gcs, git, github, gitlab, grpc, http,
  # kubernetes, npm, oci, s3, stripe, terraform or vault. Routes of its own come
  # before the profile's. What a request is to the proxy, and why, is printed by
  #   forgeyard-sidecar check-config -c sidecar.yaml --explain "PUT kubernetes /api/v1/namespaces/x/configmaps/y"
  - name: kubernetes
    url: https://kubernetes.internal:6443
    profile: kubernetes
    # Fences an unchanged controller by its Lease. See docs/guides/controllers.md.
    # leader: {lease: kube-system/shop, scope: "acme/custom:shop", listen: "127.0.0.1:6444", dir: /var/lib/forgeyard-sidecar/shop}
  # Clients of container registries take a host and no URL. Each hold has an
  # address of its own for such a provider, FORGEYARD_ADDR_IMAGES in `forgeyard
  # run`: docker push $FORGEYARD_ADDR_IMAGES/acme/shop:1. Addresses in responses
  # lead back to the proxy; aliases are what the provider calls itself there.
  - name: images
    url: https://registry.internal:5000
    aliases: [https://registry.example.com]
    profile: oci
    own_address: true
  # gRPC clients take a host too: FORGEYARD_ADDR_ROLLOUT, without TLS. The method
  # is the path of a route, /acme.rollout.v1.Rollout/Start, with POST.
  - name: rollout
    url: https://rollout.internal
    profile: grpc
    own_address: true
  # Clients that have a proxy setting and no base URL: HTTPS_PROXY is
  # http://$FORGEYARD_ADDR_HTTPS_PROXY. What goes to these hosts is not read: each
  # connection is one effect, and is closed when the hold ends. Their names may lead
  # anywhere but to this machine and its link, unless networks says where.
  - name: web
    url: connect://*.example.com:443
    networks: [203.0.113.0/24]
  # With intercept it is read, and each request is one effect, by its route. The
  # client must trust proxy.ca_file, which is good for these hosts alone.
  - name: github
    url: https://api.github.com
    profile: github
    intercept: true
    # proxy: http://proxy.example.com:3128   # if this machine has no other way there. It can deliver a write late
  # What speaks no HTTP: consoles, adb, ssh, databases. Each hold has an address
  # of its own to connect to, FORGEYARD_ADDR_CONSOLE in `forgeyard run`; what is
  # connected is closed when the hold ends. {name} is the name of the scope.
  - name: console
    url: tcp://{name}.lab.internal:5555   # or unix:///path
    scopes: [acme/device:*]               # http providers may have this too

# Reset hooks. One runs before its scope is given back. After any other end it
# runs under a lease of its own, on any node that has it, unless the policy is
# reconcile, or a rule says free. FORGEYARD_SCOPE, _LEASE and _EPOCH are in its
# environment; it may be run again after a crash. When it fails or takes too
# long, the scope is quarantined. With `every` it is retried first, and also
# checks each device that has been idle for so long.
cleaning:
  - match: acme/device:*
    command: [/bin/sh, /etc/forgeyard/reset-device.sh]
    timeout: 2m
    every: 15m

# For a sidecar that serves one job and ends with it, in a pod or on a hosted runner.
# See docs/guides/kubernetes.md.
job:
  enabled: false
  # pid_file: /run/forgeyard/job.pid   # the sidecar ends with the process that this file names
  start_timeout: 10m                   # for the job to write that file
  stop_timeout: 30s                    # for the last calls of the job, after SIGTERM

ops:
  listen: 127.0.0.1:7410

# Spans for an OpenTelemetry collector, over OTLP/HTTP. Off without an endpoint. See docs/operate/tracing.md.
tracing:
  # endpoint: https://collector.internal:4318
  # ca_file: /etc/forgeyard/collector-ca.pem
  # headers_file: /etc/forgeyard/collector.headers
  sample_percent: 100

# Serve profiles for `go tool pprof` at ops.listen, without authentication. See docs/operate/monitoring.md.
profiling: false

log:
  level: info
  format: json
