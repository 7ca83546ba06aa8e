# sidecar.yaml
providers:
  - name: deploy
    url: https://deploy.internal
    routes:
      - name: preview
        methods: [POST]
        path: /rollouts
        when: [{at: 'json:/mode', is: [preview]}]
        kind: read
      - name: rollout
        methods: [POST]
        path: /rollouts
        kind: mutation
        retry_safety: provider-idempotent
        token: {header: Idempotency-Key, max_length: 64, lifetime: 24h}
        done: [202]
        outcomes:
          - {status: 503, at: 'header:Retry-After', says: not-begun, why: the gateway sheds load}
      - name: plan-write
        methods: [PUT]
        path: /plans/{name}
        kind: mutation
        retry_safety: idempotent
        probe:   # how the sidecar finds a lost outcome
          path: /plans/{name}
          answers:
            - {status: 404, says: absent}
            - {status: 200, at: 'body:sha256', is: '{body:sha256}', says: applied}   # the body is that of the request
            - {status: 200, says: differs}
          window: 1m   # after this time, "absent" proves that the write failed

  # GraphQL: one route for queries, and one for mutations.
  - name: catalog
    url: https://catalog.internal
    routes:
      - {name: query, methods: [POST], path: /graphql, kind: read, when: [{at: 'graphql:operation', is: [query]}]}
      - name: mutation
        methods: [POST]
        path: /graphql
        kind: mutation
        report: {format: graphql, rejected: [BAD_USER_INPUT], not_begun: [THROTTLED]}

  # A streamed upload.
  - name: files
    url: https://files.internal
    routes:
      - {name: upload, methods: [PUT], path: /files/**, kind: mutation, atomic: true, large: true}
