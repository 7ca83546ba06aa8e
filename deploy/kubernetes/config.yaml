# The configuration of the sidecars of all jobs in this namespace. docs/guides/kubernetes.md explains it.
#
# The journal of a sidecar is lost with its pod, and with it the list of its last requests. Set
# `confirm: per-effect` in the authority's policy for the scopes that these jobs change.
apiVersion: v1
kind: ConfigMap
metadata:
  name: forgeyard-sidecar
data:
  sidecar.yaml: |
    data_dir: /var/lib/forgeyard-sidecar/data
    authority:
      addresses: ["authority.example.com:7400"]
      people_address: authority.example.com:7401
      ca_file: /etc/forgeyard-join/ca.pem
      join_token_file: /etc/forgeyard-join/join.token
    local:
      socket: /run/forgeyard/sidecar.sock
    job:
      enabled: true
      stop_timeout: 60s   # for the last requests of a job. Keep terminationGracePeriodSeconds 3 minutes above it
    providers:
      - {name: all, url: "connect://*"}   # lets a job with --confine reach every host
---
# The pods join with a token of this account. A rule under `join` of the authority names it, and the
# `issuer` of the cluster, from which the authority fetches each new key.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: deployer
