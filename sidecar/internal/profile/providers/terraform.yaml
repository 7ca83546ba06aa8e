name: terraform
title: Terraform HTTP state backend
sources:
  backend: https://developer.hashicorp.com/terraform/language/backend/http
  gitlab: https://docs.gitlab.com/user/infrastructure/iac/terraform_state/
routes:
  - name: lock
    methods: [LOCK]
    path: /{state...}
    kind: mutation
    retry_safety: inspect-before-retry
    note: locked (423 or 409) with your own ID in the answer is your lock
    source: backend
  - name: unlock
    methods: [UNLOCK]
    path: /{state...}
    kind: mutation
    retry_safety: idempotent
    source: backend
  - name: lock
    methods: [POST]
    path: /{state...}/lock
    kind: mutation
    retry_safety: inspect-before-retry
    note: as GitLab has it, with lock_method POST
    source: gitlab
  - name: unlock
    methods: [DELETE]
    path: /{state...}/lock
    kind: mutation
    retry_safety: idempotent
    note: as GitLab has it, with unlock_method DELETE
    source: gitlab
  - name: write state
    methods: [POST, PUT]
    path: /{state...}
    kind: mutation
    retry_safety: idempotent
    precondition: {one_of: ['query:ID'], missing: inspect-before-retry}
    note: ID is the lock's; that the server compares it is up to the server
    probe:
      path: /{state}
      answers:
        - {status: 404, says: absent}
        - {status: 204, says: absent}
        - {status: 200, at: 'body:sha256', is: '{body:sha256}', says: applied}
        - {status: 200, says: differs}
      window: 2m
    source: backend
  - name: delete state
    methods: [DELETE]
    path: /{state...}
    kind: mutation
    retry_safety: inspect-before-retry
    probe:
      path: /{state}
      answers: [{status: 404, says: applied}, {status: 204, says: applied}, {status: 200, says: absent}]
      window: 2m
    source: backend
