name: git
title: git smart HTTP
sources:
  http: https://git-scm.com/docs/gitprotocol-http
  pack: https://git-scm.com/docs/gitprotocol-pack (reference update requests, report status)
  lfs: https://github.com/git-lfs/git-lfs/blob/main/docs/api/batch.md
routes:
  - name: advertise for push
    methods: [GET]
    path: /{repo...}/info/refs
    query: {service: git-receive-pack}
    kind: read
    gate: all
    note: the first request of every push; refused without the scope, so that nothing is packed for nothing
    source: http
  - name: advertise for fetch
    methods: [GET]
    path: /{repo...}/info/refs
    query: {service: git-upload-pack}
    kind: read
    source: http
  - name: fetch
    methods: [POST]
    path: /{repo...}/git-upload-pack
    kind: read
    source: http
  - name: push
    methods: [POST]
    path: /{repo...}/git-receive-pack
    kind: mutation
    retry_safety: inspect-before-retry
    note: >-
      each ref goes from the commit that the client saw to a new one, else it is refused; status 200 only says that the
      report came, which names every ref. To find out, compare `git ls-remote` with what was pushed
    source: pack
  - name: lfs batch
    methods: [POST]
    path: /{repo...}/info/lfs/objects/batch
    kind: read
    note: it only tells where objects are; they go to the addresses in its answer, around this provider
    source: lfs
