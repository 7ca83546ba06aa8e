# Limits with a base URL:
# - npm unpublish of one version removes the version, and then sends the DELETE of its tarball to a wrong path.
# - Trusted publishing ignores the path of the URL, and requests a token for the host of the sidecar.
#
# A publish has succeeded when the registry has accepted it, although its scan can still block the version.
name: npm
title: npm-style registry
sources:
  publish: https://github.com/npm/cli/blob/latest/workspaces/libnpmpublish/lib/publish.js
  scan: https://github.blog/changelog/2026-07-28-npm-publish-time-malware-scanning-and-dual-use-metadata/ (a version appears after its scan, which can take 15 minutes or more)
  held: https://github.com/npm/cli/issues/9889 (the registry can hold a version that no read shows)
  conflict: https://www.npmjs.com/package/libnpmpublish/v/7.5.2 (after a 409, lib/publish.js sends the version inside the document of the registry)
  unpublish: npm/cli workspaces/libnpmpublish/lib/unpublish.js
  api: https://github.com/npm/registry/blob/main/docs/REGISTRY-API.md
  metadata: https://github.com/npm/registry/blob/main/docs/responses/package-metadata.md
  policy: https://docs.npmjs.com/policies/unpublish (a version that was published is never published again)
  tags: https://github.com/npm/cli/blob/latest/lib/commands/dist-tag.js
  audit: https://docs.npmjs.com/cli/commands/npm-audit#audit-endpoints
  deprecate: npm/cli lib/commands/deprecate.js
  star: npm/cli lib/commands/star.js
  owner: npm/cli lib/commands/owner.js
  oidc: npm/cli lib/utils/oidc.js
  stage: npm/cli lib/commands/stage/approve.js
  access: npm/cli workspaces/libnpmaccess/lib/index.js
  account: npm/npm-profile lib/index.js
refusals: npm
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
  - name: request token
    methods: [POST]
    path: /-/npm/v1/oidc/token/exchange/**
    kind: mutation
    retry_safety: idempotent
    harmless: true
    note: a token that nobody received expires unused
    source: oidc
  - name: set tag
    methods: [PUT, POST]
    path: /-/package/{package...}/dist-tags/{tag}
    kind: mutation
    retry_safety: idempotent
    note: the last writer has the tag. npm dist-tag ls shows where it points
    probe:
      path: /-/package/{package}/dist-tags
      answers: [{status: 200, at: 'json:/{tag}', is: '{json:}', says: applied}]
      window: 2m
    source: tags
  - name: remove tag
    methods: [DELETE]
    path: /-/package/{package...}/dist-tags/{tag}
    kind: mutation
    retry_safety: inspect-before-retry
    note: npm dist-tag ls shows whether the tag is there
    source: tags
  - name: stage
    methods: [POST, DELETE]
    path: /-/stage/**
    kind: mutation
    quotes_url: true
    note: npm stage list shows the versions that wait for approval
    source: publish, stage
  - name: change versions
    methods: [PUT, DELETE]
    path: /{package...}/-rev/{revision}
    kind: mutation
    note: part of npm unpublish and npm owner. npm view shows the versions and the maintainers
    source: unpublish, owner
  - name: change account
    methods: [PUT, POST, DELETE]
    path: /-/**
    kind: mutation
    source: account, access

  # These send the document that they have read to the address of publish. The version is there
  # before and after them, so the probe of publish would always find it.
  - &change
    name: change package
    methods: [PUT]
    path: /{package...}
    when: [{at: 'json:/_rev'}]
    kind: mutation
    quotes_url: true # in dist.tarball of a publish
    note: npm deprecate, npm star, or the second try of an older npm publish after a 409. npm view shows the result
    source: deprecate, star, conflict
  - <<: *change
    when: [{at: 'json:/versions/*/deprecated'}, {at: 'json:/time'}] # a publish has no time
  - name: publish
    methods: [PUT]
    path: /{package...}
    kind: mutation
    retry_safety: inspect-before-retry
    quotes_url: true # in dist.tarball
    done: [202]
    note: >-
      202 says that the registry has the version and shows it after a scan.
      A second publish of a version is refused, which tools report as a failure of the first (npm/cli#6693).
      A missing version proves nothing, because the registry can hold it for a review.
      Compare dist.integrity in npm view with that of npm pack
    probe:
      path: /{package}
      answers:
        - {status: 200, at: 'json:/versions/{key:/versions}/dist/integrity', is: '{json:/versions/*/dist/integrity}', says: applied}
        - {status: 200, at: 'json:/versions/{key:/versions}', says: differs}
        - {status: 200, at: 'json:/time/{key:/versions}', says: differs}
        - {status: 200, at: 'json:/time/unpublished', says: differs}
      window: 1h
      source: metadata, policy, scan, held
    source: publish, scan
