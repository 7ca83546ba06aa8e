name: stripe
title: Stripe-like API, with idempotency keys
sources:
  rates: https://docs.stripe.com/error-low-level (limits come before the idempotency layer)
  idempotency: https://docs.stripe.com/api/idempotent_requests
limits: {status: 429, source: rates}
routes:
  - name: change
    methods: [POST]
    path: /**
    kind: mutation
    retry_safety: provider-idempotent
    token: {header: Idempotency-Key, max_length: 255, lifetime: 24h}
    note: a repeat gets the first answer again, a failure included; with other parameters it is refused
    source: idempotency
  - name: delete
    methods: [DELETE]
    path: /**
    kind: mutation
    retry_safety: idempotent
    source: idempotency
