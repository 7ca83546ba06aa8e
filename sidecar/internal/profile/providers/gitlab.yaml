name: gitlab
title: GitLab REST API
sources:
  rates: https://docs.gitlab.com/security/rate_limits/
  merge: https://docs.gitlab.com/api/merge_requests/#merge-a-merge-request
  files: https://docs.gitlab.com/api/repository_files/
  commits: https://docs.gitlab.com/api/commits/
  pipelines: https://docs.gitlab.com/api/pipelines/
  triggers: https://docs.gitlab.com/api/pipeline_triggers/
  jobs: https://docs.gitlab.com/api/jobs/
  paths: https://docs.gitlab.com/api/rest/#namespaced-paths
limits: {status: 429, source: rates}
routes:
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
    precondition: {one_of: ['json:/sha', 'query:sha']}
    note: sha is the head that was approved; without it whatever was pushed since is merged too
    probe:
      path: /api/v4/projects/{project}/merge_requests/{iid}
      answers:
        - {status: 200, at: 'json:/state', is: merged, says: applied}
        - {status: 200, at: 'json:/merge_when_pipeline_succeeds', is: 'true', says: applied}
        - {status: 200, at: 'json:/state', is: opened, says: absent}
      window: 5m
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
    retry_safety: idempotent
    precondition: {one_of: ['json:/last_commit_id', 'query:last_commit_id'], missing: inspect-before-retry}
    source: files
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
        - {status: 200, at: 'json:/status', is: success, says: applied}
      window: 2m
    source: jobs
