# Terraform retries a request whose response was lost. If the first attempt took the lock, the retry gets 423 or 409
# with Terraform's own ID. The lock then counts as done, although Terraform stops with an error.
name: terraform
title: Terraform HTTP state backend
sources:
  backend: https://developer.hashicorp.com/terraform/language/backend/http
  gitlab: https://docs.gitlab.com/user/infrastructure/iac/terraform_state/
  client: hashicorp/terraform internal/backend/remote-state/http/client.go
  server: gitlabhq/gitlabhq lib/api/terraform/state.rb
  locks: gitlabhq/gitlabhq app/services/terraform/remote_state_handler.rb
  versions: gitlabhq/gitlabhq app/models/terraform/state.rb (each write creates a version, whose number must be new)
refusals: terraform
routes:
  - name: lock
    methods: [LOCK]
    path: /**
    kind: mutation
    retry_safety: idempotent
    outcomes:
      - {status: 423, at: 'json:/ID', is: '{json:/ID}', says: done, why: the lock has the ID of this request}
      - {status: 409, at: 'json:/ID', is: '{json:/ID}', says: done, why: the lock has the ID of this request}
    note: the error of the next `terraform plan` shows the ID of the lock that is there
    source: backend, client
  - name: unlock
    methods: [UNLOCK]
    path: /**
    kind: mutation
    retry_safety: idempotent
    precondition: {one_of: ['json:/ID'], missing: inspect-before-retry}
    note: without an ID a retry removes any lock. The error of the next `terraform plan` shows the ID of the lock that is there
    source: backend, client
  - &lock
    name: lock
    methods: [POST]
    path: /{state...}/lock
    kind: mutation
    retry_safety: idempotent
    outcomes:
      - {status: 423, at: 'json:/ID', is: '{json:/ID}', says: done, why: the lock has the ID of this request}
      - {status: 409, at: 'json:/ID', is: '{json:/ID}', says: done, why: the lock has the ID of this request}
    note: as GitLab has it, with lock_method POST
    source: gitlab, server
  - &unlock
    name: unlock
    methods: [DELETE]
    path: /{state...}/lock
    kind: mutation
    retry_safety: inspect-before-retry
    note: >-
      as GitLab has it, with unlock_method DELETE. A retry gets 409 after a success, and without an ID removes any lock.
      The error of the next `terraform plan` shows the ID of the lock that is there
    source: server, locks
  # The url of the provider can be the address of the state. Then the paths have no name in front.
  - {<<: *lock, path: /lock}
  - {<<: *unlock, path: /lock}
  - name: write state
    methods: [POST]
    path: /{project...}/terraform/state/{name}
    kind: mutation
    retry_safety: inspect-before-retry
    note: GitLab refuses a second state with the same serial with 422
    probe:
      path: /{project}/terraform/state/{name}
      same_query: true
      answers:
        - {status: 200, at: 'body:sha256', is: '{body:sha256}', says: applied}
        - {status: 200, says: differs}
      window: 2m
    source: server, versions
  - &write
    name: write state
    methods: [POST, PUT]
    path: /{state...}
    kind: mutation
    retry_safety: idempotent
    precondition: {one_of: ['query:ID'], missing: inspect-before-retry}
    note: ID is the lock's; that the server compares it is up to the server
    probe: &stored # a missing state proves nothing: the address may be one for locks
      path: /{state}
      same_query: true
      answers:
        - {status: 200, at: 'body:sha256', is: '{body:sha256}', says: applied}
        - {status: 200, says: differs}
      window: 2m
    source: backend
  - <<: *write
    path: /
    probe: {<<: *stored, path: /}
  - &delete
    name: delete state
    methods: [DELETE]
    path: /{state...}
    when: [{at: 'body:size', is: ['0']}] # with a body it is an unlock at an address of its own
    kind: mutation
    retry_safety: inspect-before-retry
    note: GET shows whether the state is there. A missing one is no proof, because the address may be one for locks
    source: backend, client
  - {<<: *delete, path: /}
