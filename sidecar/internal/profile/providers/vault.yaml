name: vault
title: Vault HTTP API
sources:
  kv: https://developer.hashicorp.com/vault/api-docs/secret/kv/kv-v2
  api: https://developer.hashicorp.com/vault/api-docs
  auth: https://developer.hashicorp.com/vault/api-docs/auth
  leases: https://developer.hashicorp.com/vault/api-docs/system/leases
  aws: https://developer.hashicorp.com/vault/api-docs/secret/aws
  databases: https://developer.hashicorp.com/vault/api-docs/secret/databases
  transit: https://developer.hashicorp.com/vault/api-docs/secret/transit
  token: https://developer.hashicorp.com/vault/api-docs/auth/token
routes:
  - name: list
    methods: [LIST]
    path: /v1/**
    kind: read
    source: api
  - name: make credentials
    methods: [GET]
    path: /v1/{engine}/creds/{role}
    kind: mutation
    note: a GET that makes an account at somebody else's; revoke its lease, which the audit log names
    source: databases
  - name: make credentials
    methods: [GET]
    path: /v1/{engine}/sts/{role}
    kind: mutation
    source: aws
  - name: log in
    methods: [POST, PUT]
    path: /v1/auth/{method}/login/**
    kind: read
    note: it makes a token that runs out by itself, and is needed to find out anything
    source: auth
  - name: renew own token
    methods: [POST, PUT]
    path: /v1/auth/token/renew-self
    kind: read
    source: token
  - name: renew lease
    methods: [POST, PUT]
    path: /v1/sys/leases/renew
    kind: mutation
    retry_safety: idempotent
    source: leases
  - name: revoke lease
    methods: [POST, PUT]
    path: /v1/sys/leases/revoke
    kind: mutation
    retry_safety: idempotent
    source: leases
  - name: sign
    methods: [POST, PUT]
    path: /v1/transit/sign/{key...}
    kind: mutation
    retry_safety: idempotent
    note: it changes nothing in Vault; it is fenced since a signature is what a signing slot is held for
    source: transit
  - name: encrypt
    methods: [POST, PUT]
    path: /v1/transit/encrypt/{key}
    kind: mutation
    retry_safety: idempotent
    note: it makes the key if there is none
    source: transit
  - name: decrypt
    methods: [POST, PUT]
    path: /v1/transit/decrypt/{key}
    kind: read
    source: transit
  - name: verify
    methods: [POST, PUT]
    path: /v1/transit/verify/{key...}
    kind: read
    source: transit
  - name: write secret
    methods: [POST, PUT, PATCH]
    path: /v1/{engine}/data/{path...}
    kind: mutation
    retry_safety: idempotent
    precondition: {one_of: ['json:/options/cas'], missing: inspect-before-retry}
    note: cas is the version that is replaced, 0 for none
    probe:
      path: /v1/{engine}/metadata/{path}
      answers:
        - {status: 404, says: absent}
        - {status: 200, at: 'json:/data/current_version', is: '{json:/options/cas}', says: absent}
        - {status: 200, says: differs}
      window: 2m
    source: kv
  - name: delete secret
    methods: [DELETE]
    path: /v1/{engine}/data/{path...}
    kind: mutation
    retry_safety: inspect-before-retry
    note: it hides the latest version, which may be a newer one by now
    source: kv
