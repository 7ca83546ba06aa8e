name: github
title: GitHub REST API
sources:
  rates: https://docs.github.com/en/rest/using-the-rest-api/rate-limits-for-the-rest-api
  practices: https://docs.github.com/en/rest/using-the-rest-api/best-practices-for-using-the-rest-api (no conditional requests for unsafe methods)
  pulls: https://docs.github.com/en/rest/pulls/pulls
  contents: https://docs.github.com/en/rest/repos/contents
  refs: https://docs.github.com/en/rest/git/refs
  releases: https://docs.github.com/en/rest/releases/releases
  assets: https://docs.github.com/en/rest/releases/assets
  deployments: https://docs.github.com/en/rest/deployments/deployments
  statuses: https://docs.github.com/en/rest/commits/statuses
  checks: https://docs.github.com/en/rest/checks/runs
  actions: https://docs.github.com/en/rest/actions/workflows
  issues: https://docs.github.com/en/rest/issues/comments
  graphql: https://docs.github.com/en/graphql/guides/forming-calls-with-graphql
limits: {status: 429, source: rates}
routes:
  - name: merge pull request
    methods: [PUT]
    path: /repos/{owner}/{repo}/pulls/{number}/merge
    kind: mutation
    retry_safety: inspect-before-retry
    precondition: {one_of: ['json:/sha']}
    note: sha is the head that was approved; without it whatever was pushed since is merged too
    probe:
      path: /repos/{owner}/{repo}/pulls/{number}
      answers:
        - {status: 200, at: 'json:/merged', is: 'true', says: applied}
        - {status: 200, at: 'json:/merged', is: 'false', says: absent}
      window: 2m
    source: pulls
  - name: write file
    methods: [PUT]
    path: /repos/{owner}/{repo}/contents/{path...}
    kind: mutation
    retry_safety: idempotent
    precondition: {one_of: ['json:/sha'], missing: inspect-before-retry}
    note: sha is the blob that is replaced; a new file has none. GET of the contents shows the blob that is there
    source: contents
  - name: delete file
    methods: [DELETE]
    path: /repos/{owner}/{repo}/contents/{path...}
    kind: mutation
    retry_safety: idempotent
    precondition: {one_of: ['json:/sha', 'query:sha']}
    source: contents
  - name: create ref
    methods: [POST]
    path: /repos/{owner}/{repo}/git/refs
    kind: mutation
    retry_safety: inspect-before-retry
    note: a second one is refused with 422; GET of git/ref/heads/NAME or git/ref/tags/NAME shows its commit
    source: refs
  - name: update ref
    methods: [PATCH]
    path: /repos/{owner}/{repo}/git/refs/{ref...}
    kind: mutation
    retry_safety: inspect-before-retry
    note: force=false only refuses what is no fast-forward; `git push --force-with-lease` compares
    probe:
      path: /repos/{owner}/{repo}/git/ref/{ref}
      answers:
        - {status: 200, at: 'json:/object/sha', is: '{json:/sha}', says: applied}
        - {status: 200, says: differs}
      window: 2m
    source: refs
  - name: read release
    methods: [GET]
    path: /repos/{owner}/{repo}/releases/**
    kind: read
    links: [upload_url]
    source: releases
  - name: upload release asset
    methods: [POST]
    path: /repos/{owner}/{repo}/releases/{id}/assets
    kind: mutation
    retry_safety: inspect-before-retry
    note: >-
      a second one of the same name is refused with 422. Assets go to a host of their own: configure
      https://uploads.github.com as one more provider with this profile
    source: assets
  - name: create release
    methods: [POST]
    path: /repos/{owner}/{repo}/releases
    kind: mutation
    retry_safety: inspect-before-retry
    links: [upload_url]
    note: list the releases and compare tag_name; a draft is not found by its tag
    source: releases
  - name: create deployment
    methods: [POST]
    path: /repos/{owner}/{repo}/deployments
    kind: mutation
    retry_safety: inspect-before-retry
    note: a repeat makes another one; list them by sha and environment, and carry an id of yours in payload
    source: deployments
  - name: set commit status
    methods: [POST]
    path: /repos/{owner}/{repo}/statuses/{sha}
    kind: mutation
    retry_safety: inspect-before-retry
    note: the latest one of a context counts
    source: statuses
  - name: create check run
    methods: [POST]
    path: /repos/{owner}/{repo}/check-runs
    kind: mutation
    retry_safety: inspect-before-retry
    note: a repeat makes another one; list those of the commit and compare external_id
    source: checks
  - name: update check run
    methods: [PATCH]
    path: /repos/{owner}/{repo}/check-runs/{id}
    kind: mutation
    retry_safety: inspect-before-retry
    source: checks
  - name: dispatch workflow
    methods: [POST]
    path: /repos/{owner}/{repo}/actions/workflows/{workflow}/dispatches
    kind: mutation
    retry_safety: inspect-before-retry
    note: every repeat starts a run; carry an id of yours in inputs, and list the runs by it
    source: actions
  - name: comment
    methods: [POST]
    path: /repos/{owner}/{repo}/issues/{number}/comments
    kind: mutation
    retry_safety: inspect-before-retry
    note: list the comments and look for a marker of yours
    source: issues
  - name: graphql
    methods: [POST]
    path: /graphql
    kind: mutation
    note: queries and mutations come the same way, and the proxy does not read GraphQL
    source: graphql
