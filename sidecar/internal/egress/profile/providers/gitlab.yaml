# GitLab rejects a write to a moved project with 405, so no route needs a second form.
#
# Limit: the probe of a merge finds the sha only if the request had it in a JSON body.
name: gitlab
title: GitLab REST and GraphQL APIs
sources:
  rates: https://docs.gitlab.com/security/rate_limits/
  merge: https://docs.gitlab.com/api/merge_requests/#merge-a-merge-request
  files: https://docs.gitlab.com/api/repository_files/
  commits: https://docs.gitlab.com/api/commits/
  pipelines: https://docs.gitlab.com/api/pipelines/
  triggers: https://docs.gitlab.com/api/pipeline_triggers/
  jobs: https://docs.gitlab.com/api/jobs/
  paths: https://docs.gitlab.com/api/rest/#namespaced-paths
  requests: https://docs.gitlab.com/api/merge_requests/#create-a-merge-request
  releases: https://docs.gitlab.com/api/releases/#create-a-release
  lint: https://docs.gitlab.com/api/lint/
  markdown: https://docs.gitlab.com/api/markdown/
  payload: https://docs.gitlab.com/api/rest/#request-payload (a parameter can be in the query, in JSON or in a form)
  merging: gitlabhq/gitlabhq lib/api/merge_requests.rb (auto_merge answers 200 before the merge, and merge_ref writes a ref)
  changed: gitlabhq/gitlabhq app/services/files/base_service.rb (file_has_changed?)
  play: gitlabhq/gitlabhq app/services/ci/play_build_service.rb
  releasing: gitlabhq/gitlabhq app/services/releases/create_service.rb (the tag is created before the release is checked, and an error after the save is a 400 too)
  timeouts: gitlabhq/gitlabhq config/initializers/rack_timeout.rb (a request can wait for 90 seconds, and then run for 60)
  subscribe: https://docs.gitlab.com/api/merge_requests/#subscribe-to-a-merge-request (304 if it is so already)
  graphql: https://docs.gitlab.com/api/graphql/
  graphql-errors: https://docs.gitlab.com/development/api_graphql_styleguide/#errors-in-mutations
  graphql-access: gitlabhq/gitlabhq lib/gitlab/graphql/authorize/authorize_resource.rb
limits: {status: 429, source: rates}
refusals: message
outcomes:
  - {status: 304, says: done, why: it was so already, source: subscribe}
routes:
  - name: update merge ref
    methods: [GET]
    path: /api/v4/projects/{project...}/merge_requests/{iid}/merge_ref
    kind: mutation
    retry_safety: idempotent
    harmless: true
    note: a GET that writes the result of a trial merge to refs/merge-requests/IID/merge
    source: merging
  - name: read
    methods: [GET]
    path: /api/v4/{resource...}
    kind: read
    source: paths
  - name: merge
    methods: [PUT]
    path: /api/v4/projects/{project...}/merge_requests/{iid}/merge
    kind: mutation
    retry_safety: inspect-before-retry
    precondition: {one_of: ['json:/sha', 'query:sha', 'form:sha'], source: 'merge, payload'}
    outcomes:
      - {status: 200, at: 'json:/state', is: merged, says: done, source: merging}
      - {status: 200, says: unknown, why: 'GitLab has not merged yet, and may do so later (auto_merge)', source: merging}
    note: sha is the head that was approved; without it whatever was pushed since is merged too
    probe:
      path: /api/v4/projects/{project}/merge_requests/{iid}
      answers:
        - {status: 200, at: 'json:/merge_when_pipeline_succeeds', is: 'true', says: differs} # this request may have set it, or an earlier one
        - {status: 200, at: 'json:/state', is: opened, says: absent}
        - {status: 200, at: 'json:/state', is: locked, says: differs}
        - {status: 200, at: 'json:/state', is: closed, says: differs}
        - {status: 200, at: 'json:/sha', is: '{json:/sha}', says: applied} # merged is the only other state
        - {status: 200, says: differs}
      window: 5m
      source: merge, timeouts
    source: merge
  - name: create file
    methods: [POST]
    path: /api/v4/projects/{project...}/repository/files/{file...}
    kind: mutation
    retry_safety: inspect-before-retry
    note: a second one is refused with 400, since the file is there
    source: files
  - name: write file
    methods: [PUT, DELETE]
    path: /api/v4/projects/{project...}/repository/files/{file...}
    kind: mutation
    retry_safety: inspect-before-retry
    note: >-
      with last_commit_id a retry fails after a success, but GitLab skips that check if the file has no history at
      that commit. GET of the file shows its last_commit_id
    source: files, changed
  - name: commit
    methods: [POST]
    path: /api/v4/projects/{project...}/repository/commits
    kind: mutation
    retry_safety: inspect-before-retry
    note: list the branch's commits and look for yours
    source: commits
  - name: trigger pipeline
    methods: [POST]
    path: /api/v4/projects/{project...}/trigger/pipeline
    kind: mutation
    retry_safety: inspect-before-retry
    note: every repeat starts another one; carry an id of yours in variables, and list the pipelines of the commit
    source: triggers
  - name: create pipeline
    methods: [POST]
    path: /api/v4/projects/{project...}/pipeline
    kind: mutation
    retry_safety: inspect-before-retry
    note: every repeat starts another one; carry an id of yours in variables, and list the pipelines of the commit
    source: pipelines
  - name: play job
    methods: [POST]
    path: /api/v4/projects/{project...}/jobs/{job}/play
    kind: mutation
    retry_safety: inspect-before-retry
    probe:
      path: /api/v4/projects/{project}/jobs/{job}
      answers:
        - {status: 200, at: 'json:/status', is: manual, says: absent}
        - {status: 200, at: 'json:/status', is: pending, says: applied}
        - {status: 200, at: 'json:/status', is: running, says: applied}
        - {status: 200, at: 'json:/status', is: success, says: differs} # playing a job that has ended creates another one
      window: 5m
      source: jobs, play, timeouts
    source: jobs, play
  - name: retry job
    methods: [POST]
    path: /api/v4/projects/{project...}/jobs/{job}/retry
    kind: mutation
    retry_safety: inspect-before-retry
    note: a retry is a job with a new id; list the jobs of the pipeline
    source: jobs
  - name: retry pipeline
    methods: [POST]
    path: /api/v4/projects/{project...}/pipelines/{pipeline}/retry
    kind: mutation
    retry_safety: inspect-before-retry
    note: list the jobs of the pipeline with include_retried=true
    source: pipelines
  - name: create merge request
    methods: [POST]
    path: /api/v4/projects/{project...}/merge_requests
    kind: mutation
    retry_safety: inspect-before-retry
    note: a second one is refused with 409; list the merge requests by source_branch
    source: requests
  - name: create release
    methods: [POST]
    path: /api/v4/projects/{project...}/releases
    kind: mutation
    retry_safety: inspect-before-retry
    outcomes:
      - {status: 400, at: 'json:/message', says: failed, why: 'GitLab reported an error, and may have saved the tag or the release before it; GET of releases/TAG shows the release', source: releasing}
      - {status: 422, at: 'json:/message', says: failed, why: 'GitLab refused the release, and may have created its tag from ref before', source: releasing}
    note: a second one is refused with 409; GET of releases/TAG shows it
    source: releases
  - name: lint
    methods: [POST]
    path: /api/v4/projects/{project...}/ci/lint
    kind: read
    note: with dry_run it simulates a pipeline and creates none
    source: lint
  - name: render markdown
    methods: [POST]
    path: /api/v4/markdown
    kind: read
    source: markdown
  - name: graphql query
    methods: [POST]
    path: /api/graphql
    when: [{at: 'graphql:operation', is: [query]}]
    kind: read
    source: graphql
  - name: graphql
    methods: [POST]
    path: /api/graphql
    kind: mutation
    report:
      format: graphql
      rejected: [The resource that you are attempting to access does not exist]
    note: >-
      a request with only queries is a read. A mutation must select the field errors, or a rejected one counts as done.
      To find out, query what it changes
    source: graphql-errors, graphql-access
