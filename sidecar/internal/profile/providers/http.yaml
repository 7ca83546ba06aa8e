name: http
title: plain HTTP, by the book
sources:
  methods: https://www.rfc-editor.org/rfc/rfc9110#section-9.2.2 (idempotent methods)
  conditions: https://www.rfc-editor.org/rfc/rfc9110#section-13.1 (preconditions)
routes:
  - name: put
    methods: [PUT]
    path: /{resource...}
    kind: mutation
    retry_safety: idempotent
    precondition:
      one_of: ['header:If-Match', 'header:If-None-Match', 'header:If-Unmodified-Since']
      missing: idempotent
      source: conditions
    note: without a condition a stale writer is not refused
    probe:
      path: /{resource}
      headers: {Accept: '{header:Content-Type}'}
      answers:
        - {status: 404, says: absent}
        - {status: 200, at: 'body:sha256', is: '{body:sha256}', says: applied}
        - {status: 200, says: differs}
      window: 5m
    source: methods
  - name: delete
    methods: [DELETE]
    path: /{resource...}
    kind: mutation
    retry_safety: idempotent
    precondition:
      one_of: ['header:If-Match', 'header:If-Unmodified-Since']
      missing: inspect-before-retry
      source: conditions
    probe:
      path: /{resource}
      answers: [{status: 404, says: applied}, {status: 410, says: applied}, {status: 200, says: absent}]
      window: 5m
    source: methods
