# Limit: a manifest with a wrong schemaVersion, or of the retired schema 1, stays unknown. Distribution responds
# to it with the same 500 as to a failure of its storage.
name: oci
title: OCI registry
sources:
  blobs: https://github.com/opencontainers/distribution-spec/blob/main/spec.md#pushing-blobs (the address of a session is opaque, and the digest is that of the whole blob)
  mount: https://github.com/opencontainers/distribution-spec/blob/main/spec.md#mounting-a-blob-from-another-repository
  manifests: https://github.com/opencontainers/distribution-spec/blob/main/spec.md#pushing-manifests
  delete: https://github.com/opencontainers/distribution-spec/blob/main/spec.md#content-management
  errors: https://github.com/opencontainers/distribution-spec/blob/main/spec.md#error-codes (TOOMANYREQUESTS)
  api: https://distribution.github.io/distribution/spec/api/
  accept: distribution/distribution registry/handlers/manifests.go (answers 404 if Accept lacks the type of the manifest)
  oauth: https://distribution.github.io/distribution/spec/auth/oauth/
  azure: Azure/acr docs/AAD-OAuth.md
  github: https://github.com/docker/build-push-action/issues/251 (sessions of GitHub's registry)
  google: e2b-dev/infra packages/docker-reverse-proxy/internal/handlers/proxy.go (sessions of Google Artifact Registry)
limits: {status: 429, source: errors}
refusals: oci
routes:
  - name: request token
    methods: [POST]
    path: /token
    kind: read
    note: a client that only pulls needs it too
    source: oauth
  - name: request token
    methods: [POST]
    path: /oauth2/{step}
    when: [{segment: step, is: [exchange, token]}]
    kind: read
    source: azure

  - &store
    name: start upload
    methods: [POST]
    path: /v2/{name...}/blobs/uploads
    query: {digest: '*'}
    kind: mutation
    retry_safety: idempotent
    atomic: true
    large: true
    done: [202]
    note: 201 says that the blob is stored, 202 that a session has begun in its place
    probe: &blob
      method: HEAD
      path: /v2/{name}/blobs/{query:digest}
      answers: [{status: 200, says: applied}, {status: 404, says: absent}]
      window: 5m
    source: blobs
  - <<: *store
    query: {mount: '*'}
    atomic: false
    large: false
    probe:
      <<: *blob
      path: /v2/{name}/blobs/{query:mount}
    source: mount
  - name: start upload
    methods: [POST]
    path: /v2/{name...}/blobs/uploads
    kind: mutation
    retry_safety: idempotent
    harmless: true
    done: [202]
    note: >-
      another session changes nothing that is visible. Clients of registries know a host and no base URL: set own_address
    source: blobs

  - &by-digest
    name: push manifest by digest
    methods: [PUT]
    path: /v2/{name...}/manifests/sha256:{digest}
    query: {tag: '*'}
    kind: mutation
    retry_safety: inspect-before-retry
    note: it also moves the tags in its query, and the last writer has them. Compare their digests with this one
    source: manifests
  - <<: *by-digest
    path: /v2/{name...}/manifests/sha512:{digest}
  - &only-digest
    name: push manifest by digest
    methods: [PUT]
    path: /v2/{name...}/manifests/sha256:{digest}
    kind: mutation
    retry_safety: idempotent
    probe: &manifest
      method: HEAD
      path: /v2/{name}/manifests/sha256:{digest}
      headers: {Accept: '{header:Content-Type}'}
      answers: [{status: 200, says: applied}, {status: 404, says: absent}]
      window: 5m
    source: manifests
  - <<: *only-digest
    path: /v2/{name...}/manifests/sha512:{digest}
    probe:
      <<: *manifest
      path: /v2/{name}/manifests/sha512:{digest}
  - name: push manifest by tag
    methods: [PUT]
    path: /v2/{name...}/manifests/{tag}
    kind: mutation
    retry_safety: inspect-before-retry
    note: the last writer has the tag; the specification has no precondition for it
    probe:
      method: HEAD
      path: /v2/{name}/manifests/{tag}
      headers:
        Accept: &any-manifest >-
          application/vnd.oci.image.manifest.v1+json, application/vnd.oci.image.index.v1+json,
          application/vnd.docker.distribution.manifest.v2+json, application/vnd.docker.distribution.manifest.list.v2+json, */*
      answers:
        - {status: 404, says: absent}
        - {status: 200, at: 'header:Docker-Content-Digest', is: 'sha256:{body:sha256}', says: applied}
        - {status: 200, at: 'header:Docker-Content-Digest', says: differs}
      window: 5m
      source: manifests, accept
    source: manifests

  # What is still there after a delete may have been pushed again, so it proves nothing.
  - &delete
    name: delete manifest by digest
    methods: [DELETE]
    path: /v2/{name...}/manifests/sha256:{digest}
    kind: mutation
    retry_safety: idempotent
    done: [202]
    probe: &gone
      method: HEAD
      path: /v2/{name}/manifests/sha256:{digest}
      headers: {Accept: *any-manifest}
      answers: [{status: 404, says: applied}]
      window: 5m
      source: delete, accept
    source: delete
  - <<: *delete
    path: /v2/{name...}/manifests/sha512:{digest}
    probe:
      <<: *gone
      path: /v2/{name}/manifests/sha512:{digest}
  - <<: *delete
    name: delete tag
    path: /v2/{name...}/manifests/{tag}
    retry_safety: inspect-before-retry
    note: the tag may be somebody else's by now
    probe:
      <<: *gone
      path: /v2/{name}/manifests/{tag}

  # A registry chooses the address of a session. Other addresses than these are known by what the
  # specification demands of the request: the media type of a chunk, and the digest at the end.
  - &chunk
    name: upload chunk
    methods: [PATCH]
    path: /v2/{name...}/blobs/uploads/{session}
    kind: mutation
    retry_safety: inspect-before-retry
    harmless: true
    large: true
    done: [202]
    note: nothing of a session is visible until its digest has been checked. A chunk out of order is refused with 416
    source: blobs
  - <<: *chunk
    path: /v2/{name...}/blobs/upload/{session}
    source: blobs, github
  - <<: *chunk
    path: /{area}/**
    when: [{segment: area, is: [artifacts-uploads]}]
    source: blobs, google
  - <<: *chunk
    path: /{area}/**
    when: [{at: 'header:Content-Type', is: [application/octet-stream]}]
  - &finish
    name: finish upload
    methods: [PUT]
    path: /v2/{name...}/blobs/uploads/{session}
    kind: mutation
    retry_safety: idempotent
    atomic: true
    large: true
    probe: *blob
    source: blobs
  - <<: *finish
    path: /v2/{name...}/blobs/upload/{session}
    source: blobs, github
  - name: finish upload
    methods: [PUT]
    path: /**
    query: {digest: '*'}
    kind: mutation
    retry_safety: idempotent
    atomic: true
    large: true
    note: HEAD of the blob in its repository shows whether it is stored
    source: blobs
  - &cancel
    name: cancel upload
    methods: [DELETE]
    path: /v2/{name...}/blobs/uploads/{session}
    kind: mutation
    retry_safety: idempotent
    harmless: true
    done: [202]
    source: api
  - <<: *cancel
    path: /v2/{name...}/blobs/upload/{session}
    source: api, github
  - <<: *cancel
    path: /artifacts-uploads/**
    source: api, google
  - name: delete blob
    methods: [DELETE]
    path: /v2/{name...}/blobs/{digest}
    kind: mutation
    retry_safety: idempotent
    done: [202]
    probe:
      method: HEAD
      path: /v2/{name}/blobs/{digest}
      answers: [{status: 404, says: applied}]
      window: 5m
    source: delete
