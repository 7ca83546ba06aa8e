name: oci
title: OCI registry
sources:
  spec: https://github.com/opencontainers/distribution-spec/blob/main/spec.md
routes:
  - name: start upload
    methods: [POST]
    path: /v2/{name...}/blobs/uploads
    kind: mutation
    retry_safety: idempotent
    done: [202]
    note: >-
      another session changes nothing that is visible. Clients of registries know a host and no base URL: set own_address
    source: spec
  - name: upload chunk
    methods: [PATCH]
    path: /v2/{name...}/blobs/uploads/{session}
    kind: mutation
    retry_safety: inspect-before-retry
    done: [202]
    note: GET of the session answers 204 with the Range that it has; a chunk out of order is refused with 416
    source: spec
  - name: finish upload
    methods: [PUT]
    path: /v2/{name...}/blobs/uploads/{session}
    kind: mutation
    retry_safety: idempotent
    probe:
      method: HEAD
      path: /v2/{name}/blobs/{query:digest}
      answers: [{status: 200, says: applied}, {status: 404, says: absent}]
      window: 1m
    source: spec
  - name: cancel upload
    methods: [DELETE]
    path: /v2/{name...}/blobs/uploads/{session}
    kind: mutation
    retry_safety: idempotent
    source: spec
  - name: push manifest by digest
    methods: [PUT]
    path: /v2/{name...}/manifests/sha256:{digest}
    kind: mutation
    retry_safety: idempotent
    probe:
      method: HEAD
      path: /v2/{name}/manifests/sha256:{digest}
      headers: {Accept: '{header:Content-Type}'}
      answers: [{status: 200, says: applied}, {status: 404, says: absent}]
      window: 1m
    source: spec
  - name: push manifest by tag
    methods: [PUT]
    path: /v2/{name...}/manifests/{tag}
    kind: mutation
    retry_safety: inspect-before-retry
    note: the last writer has the tag; the specification has no precondition for it
    probe:
      method: HEAD
      path: /v2/{name}/manifests/{tag}
      headers: {Accept: '{header:Content-Type}'}
      answers:
        - {status: 404, says: absent}
        - {status: 200, at: 'header:Docker-Content-Digest', is: 'sha256:{body:sha256}', says: applied}
        - {status: 200, at: 'header:Docker-Content-Digest', says: differs}
      window: 1m
    source: spec
  - name: delete manifest by digest
    methods: [DELETE]
    path: /v2/{name...}/manifests/sha256:{digest}
    kind: mutation
    retry_safety: idempotent
    done: [202]
    probe:
      method: HEAD
      path: /v2/{name}/manifests/sha256:{digest}
      answers: [{status: 404, says: applied}, {status: 200, says: absent}]
      window: 1m
    source: spec
  - name: delete tag
    methods: [DELETE]
    path: /v2/{name...}/manifests/{tag}
    kind: mutation
    retry_safety: inspect-before-retry
    done: [202]
    note: the tag may be somebody else's by now
    probe:
      method: HEAD
      path: /v2/{name}/manifests/{tag}
      answers: [{status: 404, says: applied}, {status: 200, says: absent}]
      window: 1m
    source: spec
  - name: delete blob
    methods: [DELETE]
    path: /v2/{name...}/blobs/{digest}
    kind: mutation
    retry_safety: idempotent
    done: [202]
    source: spec
