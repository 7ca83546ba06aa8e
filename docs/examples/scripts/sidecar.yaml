# sidecar.yaml
# The sidecar reads the requests of kubectl and helm.
proxy:
  ca_file: /run/forgeyard-sidecar/ca.pem
providers:
  - {name: all, url: "connect://*"}
  - name: cluster
    url: https://kube.example.com:6443
    ca_file: /etc/forgeyard/cluster-ca.pem
    profile: kubernetes
    intercept: true
