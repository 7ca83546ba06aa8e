name: http
title: plain HTTP, by the book
sources:
  methods: https://www.rfc-editor.org/rfc/rfc9110#section-9.2.2 (idempotent methods)
  conditions: https://www.rfc-editor.org/rfc/rfc9110#section-13.1 (preconditions)
  safe: https://www.iana.org/assignments/http-methods/http-methods.xhtml (which methods are safe)
  collections: https://www.rfc-editor.org/rfc/rfc4918#section-9.6.1 (DELETE of a collection)
  members: https://www.rfc-editor.org/rfc/rfc4918#section-9.8.5 (a 207 to COPY lists errors; 9.9.4 and 9.10.3 say so of MOVE and LOCK)
  properties: https://www.rfc-editor.org/rfc/rfc4918#section-9.2 (PROPPATCH sets all properties or none)
routes:
  - name: query
    methods: [PROPFIND, QUERY, REPORT, SEARCH]
    path: /**
    kind: read
    source: safe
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
      same_query: true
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
      # "*" fits a successor too, and a server without modification dates ignores If-Unmodified-Since.
      one_of: ['header:If-Match']
      none: ['*']
      missing: inspect-before-retry
      source: conditions
    outcomes:
      - &kept {status: 207, says: failed, why: the response lists members that were not deleted, source: collections}
    note: what GET finds may have been made anew, unless it has the ETag of If-Match
    probe:
      path: /{resource}
      same_query: true
      answers:
        - {status: 404, says: applied}
        - {status: 410, says: applied}
        - {status: 200, at: 'header:ETag', is: '{header:If-Match}', says: absent}
        - {status: 200, says: differs}
      window: 5m
    source: methods
  - name: delete # the url of the provider can be that of a collection
    methods: [DELETE]
    path: /
    kind: mutation
    outcomes: [*kept]
    source: collections
  - name: change collection
    methods: [COPY, MOVE, LOCK]
    path: /**
    kind: mutation
    outcomes:
      - {status: 207, says: failed, why: the response lists members for which the request failed}
    source: members
  - name: set properties
    methods: [PROPPATCH]
    path: /**
    kind: mutation
    outcomes:
      - {status: 207, at: 'xml:/multistatus/response/propstat/status', is: HTTP/1.1 200 OK, says: done}
      - &some {status: 207, at: 'xml:/multistatus/response/propstat/status', has: HTTP/1.1 200 OK, says: unknown, why: the server may have set only some properties}
      - &refused {<<: *some, has: HTTP/1.1 403 Forbidden, says: failed, why: no property was set}
      - {<<: *refused, has: HTTP/1.1 409 Conflict}
      - {<<: *refused, has: HTTP/1.1 424 Failed Dependency}
      - {<<: *refused, has: HTTP/1.1 507 Insufficient Storage}
      - {status: 207, says: unknown, why: the response does not say whether the properties were set}
    note: PROPFIND shows the properties
    source: properties
