name: git
title: git smart HTTP
sources:
  http: https://git-scm.com/docs/gitprotocol-http
  pack: https://git-scm.com/docs/gitprotocol-pack (reference update requests, report status)
  lfs: https://github.com/git-lfs/git-lfs/blob/main/docs/api/batch.md
  transfer: https://github.com/git-lfs/git-lfs/blob/main/docs/api/basic-transfers.md
  gitlab: gitlabhq/gitlabhq config/routes/git_http.rb (where GitLab takes LFS objects)
  locks: https://github.com/git-lfs/git-lfs/blob/main/docs/api/locking.md
  client: git/git remote-curl.c (probe_rpc sends a flush alone, stateless_connect serves git archive)
refusals: git
routes:
  - &advertise-push
    name: advertise for push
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
  - &fetch
    name: fetch
    methods: [POST]
    path: /{repo...}/git-upload-pack
    kind: read
    source: http
  - &archive
    name: archive
    methods: [POST]
    path: /{repo...}/git-upload-archive
    kind: read
    source: client
  - &check
    name: check before push
    methods: [POST]
    path: /{repo...}/git-receive-pack
    when: [{at: 'header:Content-Length', is: ['4']}]
    kind: read
    gate: all
    note: before a large push, git checks its credentials with four bytes that name no ref
    source: client
  - &push
    name: push
    methods: [POST]
    path: /{repo...}/git-receive-pack
    kind: mutation
    retry_safety: inspect-before-retry
    report: {format: git-push}
    note: >-
      each ref goes from the commit that the client saw to a new one, else it is rejected. To find out, compare
      `git ls-remote` with what was pushed
    source: pack
  - &download
    name: lfs batch
    methods: [POST]
    path: /{repo...}/info/lfs/objects/batch
    when: [{at: 'json:/operation', is: [download]}]
    kind: read
    note: it only tells where objects are; they come from the addresses in its answer
    source: lfs
  - &upload
    name: lfs batch
    methods: [POST]
    path: /{repo...}/info/lfs/objects/batch
    kind: read
    gate: all
    note: its answer permits uploads, which go to the addresses in it and can pass around this provider
    source: lfs
  - &object
    name: lfs upload
    methods: [PUT]
    path: /{repo...}/info/lfs/objects/{object...}
    kind: mutation
    retry_safety: idempotent
    harmless: true
    large: true
    note: an object is named by its digest
    source: transfer
  - &gitlab-object
    name: lfs upload
    methods: [PUT]
    path: /{repo...}/gitlab-lfs/objects/{oid}/{size}
    kind: mutation
    retry_safety: idempotent
    harmless: true
    large: true
    note: an object is named by its digest
    source: transfer, gitlab
  - &verify
    name: lfs verify locks
    methods: [POST]
    path: /{repo...}/info/lfs/locks/verify
    kind: read
    source: locks
  - &lock
    name: lfs lock
    methods: [POST]
    path: /{repo...}/info/lfs/locks
    kind: mutation
    retry_safety: inspect-before-retry
    note: a second one is refused with 409; `git lfs locks` shows it
    source: locks
  - &unlock
    name: lfs unlock
    methods: [POST]
    path: /{repo...}/info/lfs/locks/{id}/unlock
    kind: mutation
    retry_safety: inspect-before-retry
    note: the API does not say what a retry gets; `git lfs locks` shows whether the lock is there
    source: locks

  # The url of the provider can be that of one repository. Then the paths have no name in front.
  - {<<: *advertise-push, path: /info/refs}
  - {<<: *fetch, path: /git-upload-pack}
  - {<<: *archive, path: /git-upload-archive}
  - {<<: *check, path: /git-receive-pack}
  - {<<: *push, path: /git-receive-pack}
  - {<<: *download, path: /info/lfs/objects/batch}
  - {<<: *upload, path: /info/lfs/objects/batch}
  - {<<: *verify, path: /info/lfs/locks/verify}
  - {<<: *object, path: '/info/lfs/objects/{object...}'}
  - {<<: *gitlab-object, path: '/gitlab-lfs/objects/{oid}/{size}'}
  - {<<: *lock, path: /info/lfs/locks}
  - {<<: *unlock, path: '/info/lfs/locks/{id}/unlock'}
