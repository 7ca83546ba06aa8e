name: npm
title: npm-style registry
sources:
  publish: https://github.com/npm/cli/blob/latest/workspaces/libnpmpublish/lib/publish.js
  api: https://github.com/npm/registry/blob/main/docs/REGISTRY-API.md
  policy: https://docs.npmjs.com/policies/unpublish (a version that was published is never published again)
  tags: https://github.com/npm/cli/blob/latest/lib/commands/dist-tag.js
  audit: https://docs.npmjs.com/auditing-package-dependencies-for-security-vulnerabilities
routes:
  - name: read package
    methods: [GET]
    path: /{package...}
    kind: read
    source: api
  - name: audit
    methods: [POST]
    path: /-/npm/v1/security/**
    kind: read
    source: audit
  - name: set tag
    methods: [PUT, POST]
    path: /-/package/{package...}/dist-tags/{tag}
    kind: mutation
    retry_safety: idempotent
    note: the last writer has the tag
    source: tags
  - name: remove tag
    methods: [DELETE]
    path: /-/package/{package...}/dist-tags/{tag}
    kind: mutation
    retry_safety: idempotent
    source: tags
  - name: change versions
    methods: [PUT, DELETE]
    path: /{package...}/-rev/{revision}
    kind: mutation
    note: part of unpublish; look at the package before anything else
    source: policy
  - name: change account
    methods: [PUT, POST, DELETE]
    path: /-/**
    kind: mutation
    source: api
  - name: publish
    methods: [PUT]
    path: /{package...}
    kind: mutation
    retry_safety: inspect-before-retry
    note: >-
      registries also answer 404 to who may not read. A second one is refused, which tools report as a failure of the first (npm/cli#6693). Deprecating comes the same
      way, with every version in it: then a person must look
    probe:
      path: /{package}
      answers:
        - {status: 200, at: 'json:/versions/{key:/versions}/dist/integrity', is: '{json:/versions/*/dist/integrity}', says: applied}
        - {status: 200, at: 'json:/versions/{key:/versions}', says: differs}
        - {status: 200, says: absent}
      window: 15m
    source: publish
