name: stripe
title: Stripe-like API, with idempotency keys
sources:
  errors: https://docs.stripe.com/error-low-level (limits and authentication come before the idempotency layer; a 500 is indeterminate)
  idempotency: https://docs.stripe.com/api/idempotent_requests
  codes: https://docs.stripe.com/error-codes
  statuses: https://docs.stripe.com/api/errors
  accounts: https://docs.stripe.com/api/connected-accounts
  v2: https://docs.stripe.com/api-v2-overview#idempotency
  preview: https://docs.stripe.com/api/invoices/create_preview
  oauth: https://docs.stripe.com/connect/oauth-reference
  deleted: https://docs.stripe.com/api/customers/delete (a deleted customer can still be retrieved)
  cancel: https://docs.stripe.com/api/subscriptions/cancel
  api: stripe/openapi openapi/spec3.json (the caller chooses the id of a coupon, plan or product, and a discount is deleted by its owner's id)
limits: {status: 429, source: errors}
refusals: stripe
outcomes:
  - {status: 409, at: 'json:/error/code', is: idempotency_key_in_use, says: not-begun, why: another request has this key, source: 'idempotency, codes'}
  - {status: 400, at: 'json:/error/type', is: idempotency_error, says: not-begun, why: the key belongs to other parameters, source: statuses}
routes:
  - name: preview invoice
    methods: [POST]
    path: /v1/invoices/create_preview
    kind: read
    source: preview
  - name: authorize account
    methods: [POST]
    path: /oauth/**
    kind: mutation
    note: a second use of an authorization code revokes the connection; look for the account in the dashboard
    source: oauth
  - name: change
    methods: [POST, DELETE]
    path: /v2/**
    kind: mutation
    retry_safety: provider-idempotent
    token:
      header: Idempotency-Key
      max_length: 255
      lifetime: 720h
      replays: true
      account: [Authorization, Stripe-Account, Stripe-Context]
    note: a retry does nothing twice, and may finish what has failed
    source: v2
  - name: change
    methods: [POST]
    path: /**
    kind: mutation
    retry_safety: provider-idempotent
    token:
      header: Idempotency-Key
      max_length: 255
      lifetime: 24h
      replays: true
      account: [Authorization, Stripe-Account, Stripe-Context]
      source: idempotency, accounts
    outcomes:
      - {status: 402, says: failed, why: the parameters were valid and the request failed, source: statuses}
      - {status: 400, at: 'header:Idempotent-Replayed', is: 'true', says: failed, source: errors}
      - {status: 404, at: 'header:Idempotent-Replayed', is: 'true', says: failed, source: errors}
    note: a retry gets the first response again, a 500 too; find the request by its key in the logs of the dashboard
    source: idempotency
  - &delete
    name: delete
    methods: [DELETE]
    path: /v1/{kind}/{id}
    when: [{segment: kind, is: [coupons, plans, products]}]
    kind: mutation
    retry_safety: inspect-before-retry
    note: the same address can name a newer object by now, and a retry would delete that one
    probe: &gone
      path: /v1/{kind}/{id}
      answers:
        - {status: 404, at: 'json:/error/code', is: resource_missing, says: applied}
        - {status: 200, at: 'json:/deleted', is: 'true', says: applied}
        - {status: 200, at: 'json:/status', is: canceled, says: applied}
        - {status: 200, says: differs}
      window: 2m
      source: codes, deleted, cancel
    source: api
  - <<: *delete
    path: /v1/customers/{owner...}/discount
    when: []
    probe: {<<: *gone, path: '/v1/customers/{owner}/discount'}
  - name: delete
    methods: [DELETE]
    path: /v1/subscriptions/{subscription}/discount
    kind: mutation
    retry_safety: inspect-before-retry
    note: this address has no GET. The subscription lists its discounts
    source: api
  - name: delete
    methods: [DELETE]
    path: /{resource...}
    kind: mutation
    retry_safety: idempotent
    probe: {<<: *gone, path: '/{resource}'}
    source: idempotency
