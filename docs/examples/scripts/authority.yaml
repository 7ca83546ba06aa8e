# authority.yaml
# A newer deployment can replace a running one.
policy:
  version: 2
  rules:
    - match: acme/environment:cluster
      why: the newest deployment wins, and helm must mark the replaced one as failed
      supersedable: true
      supersede_cleanup: true
