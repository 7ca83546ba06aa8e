# Limits:
# - Logging in, lookups, and decrypting or verifying at the mount transit count as writes if the path
#   includes a namespace. Clients should send it in VAULT_NAMESPACE.
# - A database role that is not in allowed_roles gets a 500 that no rule knows, so it stays unknown.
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
  ldap: https://developer.hashicorp.com/vault/api-docs/secret/ldap (the name of a role can have slashes)
  gcp: https://developer.hashicorp.com/vault/api-docs/secret/gcp
  ad: hashicorp/vault-plugin-secrets-ad plugin/path_rotate_root.go
  pki: https://developer.hashicorp.com/vault/api-docs/secret/pki
  identity: https://developer.hashicorp.com/vault/api-docs/secret/identity/tokens
  capabilities: https://developer.hashicorp.com/vault/api-docs/system/capabilities
  wrapping: https://developer.hashicorp.com/vault/api-docs/system/wrapping-lookup
  tools: https://developer.hashicorp.com/vault/api-docs/system/tools
  quotas: https://developer.hashicorp.com/vault/docs/concepts/resource-quotas
  methods: hashicorp/vault http/logical.go (a GET with list=true is a LIST, PUT is POST)
  mounts: hashicorp/vault vault/mount.go (protectedMounts)
  revoke: hashicorp/vault vault/logical_system.go (202 if sync is false, and 400 for every error of a revocation)
  wrapping-key: hashicorp/vault builtin/logical/transit/path_wrapping_key.go
  backup: hashicorp/vault sdk/helper/keysutil/policy.go (Backup stores its time in the key)
  paths: hashicorp/vault vault/logical_system_paths.go (the paths of leases also work without leases/)
  unmount: hashicorp/vault vault/logical_system.go (handleUnmount and handleDisableAuth answer 400 if a revocation fails)
  approle: https://developer.hashicorp.com/vault/api-docs/auth/approle
  namespaces: https://developer.hashicorp.com/vault/api-docs#namespaces
  timeout: hashicorp/vault vault/request_handling.go (DefaultMaxRequestDuration is 90 seconds)
  cas: hashicorp/vault-plugin-secrets-kv path_data.go (validateCheckAndSetOption)
  state: hashicorp/vault vault/request_handling.go (ErrMissingRequiredState comes before the request is routed)
  sealed: hashicorp/vault vault/request_handling.go (switchedLockHandleRequest checks the seal first)
  json-limits: hashicorp/vault http/util.go (jsonLimitsValidation runs before the handler)
  connection: hashicorp/vault builtin/logical/database/path_creds_create.go (reads the connection before it creates the user)
  issue: hashicorp/vault builtin/logical/pki/path_issue_sign.go (fetches the issuer before it signs)
  role: hashicorp/vault builtin/credential/approle/path_role.go (checks the constraints and the CIDR blocks before it stores anything)
  user: hashicorp/vault builtin/credential/userpass/path_user_password.go (and path_user_policies.go)
  remount: hashicorp/vault vault/logical_system.go (handleRemount responds before it moves the mount)
limits: {status: 429, source: quotas}
refusals: vault
outcomes:
  - {status: 412, says: not-begun, why: the node has not yet received an earlier write, source: 'api, state'}
  - {status: 503, at: 'json:/errors/0', is: Vault is sealed, says: not-begun, why: Vault is sealed, source: sealed}
  - {status: 500, at: 'json:/errors/0', is: JSON string value exceeds allowed length, says: failed, why: a value is too long, source: json-limits}
# A mount can have any name, also one with slashes, so a path does not say which engine it is for.
# Where a GET could create credentials it counts as a change. The first routes name the exceptions.
routes:
  - name: list
    methods: [LIST]
    path: /v1/**
    kind: read
    source: api
  - name: list
    methods: [GET]
    path: /v1/**
    query: {list: 'true'}
    kind: read
    source: api, methods
  - name: make token
    methods: [GET]
    path: /v1/identity/oidc/token/{role}
    kind: mutation
    retry_safety: idempotent
    harmless: true
    note: a GET that makes a token which expires by itself
    source: identity
  - name: read
    methods: [GET]
    path: /v1/{mount}/**
    when: [{segment: mount, is: [sys, auth, identity, cubbyhole]}]
    kind: read
    note: no engine can be mounted below these
    source: mounts
  - name: read secret
    methods: [GET]
    path: /v1/{engine}/{first}/**
    when:
      - {segment: engine, is: [secret, kv]}
      - {segment: first, is: [data, metadata, subkeys, creds, sts, key, token]}
    kind: read
    note: the usual mounts of key-value engines
    source: kv
  - name: read key
    methods: [GET]
    path: /v1/pki/key/{key}
    kind: read
    note: the usual mount of the engine for certificates
    source: pki
  - name: make credentials
    methods: [GET]
    path: /v1/{engine...}/creds/{role...}
    kind: mutation
    outcomes:
      - status: 500
        at: 'json:/errors/0'
        starts: "1 error occurred:\n\t* failed to find entry for connection with name:"
        says: failed
        why: the role names a connection that does not exist
        source: connection
    note: a GET that makes an account at another service; revoke its lease, which the audit log names
    source: databases, ldap
  - name: make credentials
    methods: [GET]
    path: /v1/{engine...}/sts/{role}
    kind: mutation
    note: AWS cannot revoke them; they expire by themselves
    source: aws
  - name: make credentials
    methods: [GET]
    path: /v1/{engine...}/{kind}/{account}/key
    when: [{segment: kind, is: [roleset, static-account]}]
    kind: mutation
    note: a GET that makes an account at another service; revoke its lease, which the audit log names
    source: gcp
  - name: make credentials
    methods: [GET]
    path: /v1/{engine...}/key/{roleset}
    kind: mutation
    note: a GET that makes an account at another service; revoke its lease, which the audit log names
    source: gcp
  - name: make token
    methods: [GET]
    path: /v1/{engine...}/{kind}/{account}/token
    when: [{segment: kind, is: [roleset, static-account, impersonated-account]}]
    kind: mutation
    retry_safety: idempotent
    harmless: true
    note: a GET that makes a token which expires by itself
    source: gcp
  - name: make token
    methods: [GET]
    path: /v1/{engine...}/token/{roleset}
    when: [{segment: roleset, is_not: [lookup-self]}]
    kind: mutation
    retry_safety: idempotent
    harmless: true
    note: a GET that makes a token which expires by itself
    source: gcp
  - &post-token
    name: make token
    methods: [POST, PUT]
    path: /v1/gcp/{kind}/{account}/token
    when: [{segment: kind, is: [roleset, static-account, impersonated-account]}]
    kind: mutation
    retry_safety: idempotent
    harmless: true
    note: the same as the GET. Only at the usual mount, because elsewhere the path can be that of a stored secret
    source: gcp
  - {<<: *post-token, path: '/v1/gcp/token/{roleset}', when: []}
  - name: rotate crl
    methods: [GET]
    path: /v1/{engine...}/crl/rotate
    kind: mutation
    retry_safety: idempotent
    source: pki
  - name: rotate crl
    methods: [GET]
    path: /v1/{engine...}/crl/rotate-delta
    kind: mutation
    retry_safety: idempotent
    source: pki
  - name: rotate root
    methods: [GET]
    path: /v1/{engine...}/rotate-root
    kind: mutation
    note: it changes the password with which Vault signs in
    source: ad
  - name: make wrapping key
    methods: [GET]
    path: /v1/{engine...}/wrapping_key
    kind: mutation
    retry_safety: idempotent
    harmless: true
    note: the first GET makes the key
    source: wrapping-key
  - name: back up key
    methods: [GET]
    path: /v1/transit/backup/{key}
    kind: mutation
    retry_safety: idempotent
    harmless: true
    note: a GET that stores the time of the backup in the key
    source: transit, backup
  - name: log in
    methods: [POST, PUT]
    path: /v1/auth/{method}/login/**
    kind: read
    note: it makes a token that expires by itself, and is needed to find out anything
    source: auth
  - name: renew own token
    methods: [POST, PUT]
    path: /v1/auth/token/renew-self
    kind: read
    source: token
  - name: look up token
    methods: [POST, PUT]
    path: /v1/auth/token/{lookup}
    when: [{segment: lookup, is: [lookup, lookup-self, lookup-accessor]}]
    kind: read
    source: token
  - name: log in
    methods: [POST, PUT]
    path: /v1/auth/{first}/{second}/login/**
    when: # else it changes a user, role or the like with the name login
      - {segment: first, is_not: [token]}
      - segment: second
        is_not:
          [users, groups, role, roles, certs, crls, map, config, roletag-denylist, roletag-blacklist, identity-accesslist, identity-whitelist]
    kind: read
    note: a mount with one slash in its name. With more slashes, logging in counts as a change
    source: auth
  - name: check capabilities
    methods: [POST, PUT]
    path: /v1/sys/{check}
    when: [{segment: check, is: [capabilities, capabilities-self, capabilities-accessor]}]
    kind: read
    source: capabilities
  - name: look up wrapping
    methods: [POST, PUT]
    path: /v1/sys/wrapping/lookup
    kind: read
    source: wrapping
  - name: compute
    methods: [POST, PUT]
    path: /v1/sys/tools/{tool}/**
    when: [{segment: tool, is: [hash, random]}]
    kind: read
    source: tools
  - name: compute
    methods: [POST, PUT]
    path: /v1/transit/{tool}/**
    when: [{segment: tool, is: [hash, random]}]
    kind: read
    source: transit
  - name: look up lease
    methods: [POST, PUT]
    path: /v1/sys/leases/lookup
    kind: read
    source: leases
  - &renew
    name: renew lease
    methods: [POST, PUT]
    path: /v1/sys/leases/renew/**
    kind: mutation
    retry_safety: idempotent
    source: leases
  - &revoke
    name: revoke lease
    methods: [POST, PUT]
    path: /v1/sys/leases/revoke/**
    kind: mutation
    retry_safety: idempotent
    done: [202]
    outcomes:
      - {status: 400, at: 'json:/errors/0', is: lease_id must be specified, says: failed, why: the request names no lease}
      - {status: 400, says: unknown, why: Vault may have revoked the credentials before it failed}
    note: 202 says that Vault has queued the revocation, and retries it until it works
    source: leases, revoke
  - &revoke-all
    name: revoke leases
    methods: [POST, PUT]
    path: /v1/sys/leases/revoke-prefix/**
    kind: mutation
    retry_safety: inspect-before-retry
    done: [202]
    outcomes:
      - &partly {status: 400, says: unknown, why: Vault may have revoked some leases before it failed}
    note: a retry also revokes the leases that were created since; LIST of sys/leases/lookup/PREFIX shows what is left
    source: leases, revoke
  - {<<: *revoke-all, path: /v1/sys/leases/revoke-force/**}
  - {<<: *renew, path: /v1/sys/renew/**, source: 'leases, paths'}
  - {<<: *revoke, path: /v1/sys/revoke/**, source: 'leases, revoke, paths'}
  - {<<: *revoke-all, path: /v1/sys/revoke-prefix/**, source: 'leases, revoke, paths'}
  - {<<: *revoke-all, path: /v1/sys/revoke-force/**, source: 'leases, revoke, paths'}
  - <<: *revoke-all
    path: /v1/{namespace...}/sys/leases/{action}/**
    when: [{segment: action, is: [revoke, revoke-prefix, revoke-force]}]
    source: leases, revoke, namespaces
  - &disable
    name: disable mount
    methods: [DELETE]
    path: /v1/sys/{table}/{mount...}
    when: [{segment: table, is: [mounts, auth]}]
    kind: mutation
    outcomes: [*partly]
    note: Vault revokes the leases of the mount first. GET of sys/mounts or sys/auth shows whether the mount is there
    source: unmount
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
    path: /v1/{engine...}/data/{path...}
    kind: mutation
    retry_safety: inspect-before-retry
    note: cas is the version that is replaced, 0 for none. With it a retry fails after a success, and without it makes one more version
    probe: # 404 proves nothing: version 1 of the engine has no metadata, and metadata can be deleted
      path: /v1/{engine}/metadata/{path}
      answers:
        - {status: 200, at: 'json:/data/current_version', is: '{json:/options/cas}', says: absent}
        - {status: 200, says: differs}
      window: 2m
      source: kv, cas, timeout
    source: kv, cas
  - name: delete secret
    methods: [DELETE]
    path: /v1/{engine...}/data/{path...}
    kind: mutation
    retry_safety: inspect-before-retry
    note: it hides the latest version, which may be a newer one by now
    source: kv
  # These follow the routes for secrets, whose names can contain sys.
  - {<<: *disable, path: '/v1/{namespace...}/sys/{table}/{mount...}', source: 'unmount, namespaces'}
  - <<: *revoke-all
    path: /v1/{namespace...}/sys/{action}/**
    when: [{segment: action, is: [revoke, revoke-prefix, revoke-force]}]
    source: leases, revoke, paths, namespaces
  - &tidy
    name: tidy
    methods: [POST, PUT]
    path: /v1/{engine...}/tidy
    kind: mutation
    retry_safety: inspect-before-retry # the path also fits a role with the name tidy
    done: [202]
    note: 202 says that Vault has begun to remove what has expired
    source: pki, token, leases
  - <<: *tidy
    path: /v1/auth/{method...}/tidy/{entries}
    source: approle, auth
  - &move
    name: move mount
    methods: [POST, PUT]
    path: /v1/sys/remount
    kind: mutation
    outcomes:
      - {status: 200, at: 'json:/data/migration_id', says: unknown, why: 'the move goes on after the response, and can still fail'}
    note: GET of sys/remount/status/MIGRATION_ID shows how it has ended
    source: remount
  - {<<: *move, path: '/v1/{namespace...}/sys/remount', source: 'remount, namespaces'}

  # Vault responds to these mistakes with 500, before it changes anything.
  - name: change role
    methods: [POST, PUT]
    path: /v1/auth/{method...}/role/{role...}
    kind: mutation
    outcomes:
      - status: 500
        at: 'json:/errors/0'
        starts: "1 error occurred:\n\t* at least one constraint should be enabled on the role"
        says: failed
        why: the role would have no constraint
      - status: 500
        at: 'json:/errors/0'
        starts: "1 error occurred:\n\t* failed to validate CIDR blocks:"
        says: failed
        why: a CIDR block is not valid
    source: role
  - name: change user
    methods: [POST, PUT]
    path: /v1/auth/{method...}/users/{user}/{field}
    when: [{segment: field, is: [password, policies]}]
    kind: mutation
    outcomes:
      - status: 500
        at: 'json:/errors/0'
        starts: "1 error occurred:\n\t* username does not exist"
        says: failed
        why: the user does not exist
    source: user
  - name: issue certificate
    methods: [POST, PUT]
    path: /v1/{engine...}/{action}/{role}
    when: [{segment: action, is: [issue, sign]}]
    kind: mutation
    outcomes:
      - status: 500
        at: 'json:/errors/0'
        starts: "1 error occurred:\n\t* could not fetch the CA certificate (was one set?)"
        says: failed
        why: the mount has no such issuer
    source: issue
