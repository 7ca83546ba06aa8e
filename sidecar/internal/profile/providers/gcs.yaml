name: gcs
title: Google Cloud Storage, JSON API
sources:
  retry: https://cloud.google.com/storage/docs/retry-strategy
  conditions: https://cloud.google.com/storage/docs/request-preconditions
  resumable: https://cloud.google.com/storage/docs/resumable-uploads
  insert: https://cloud.google.com/storage/docs/json_api/v1/objects/insert
  signature: https://cloud.google.com/storage/docs/authentication/signatures
signed:
  - {at: 'header:Authorization', prefix: GOOG4-, source: signature}
  - {at: 'query:X-Goog-Signature', source: signature}
routes:
  - name: read object
    methods: [GET]
    path: /storage/v1/b/{bucket}/o/{object...}
    kind: read
    source: retry
  - name: download object
    methods: [GET]
    path: /download/storage/v1/b/{bucket}/o/{object...}
    kind: read
    source: retry
  - name: continue resumable upload
    methods: [PUT, POST]
    path: /upload/storage/v1/b/{bucket}/o
    query: {upload_id: '*'}
    kind: mutation
    retry_safety: idempotent
    done: [308]
    source: resumable
  - name: start resumable upload
    methods: [POST]
    path: /upload/storage/v1/b/{bucket}/o
    query: {uploadType: resumable}
    kind: mutation
    retry_safety: idempotent
    note: another session changes no object
    source: resumable
  - name: insert object
    methods: [POST]
    path: /upload/storage/v1/b/{bucket}/o
    query: {uploadType: media}
    kind: mutation
    retry_safety: idempotent
    precondition:
      one_of: ['query:ifGenerationMatch']
      missing: inspect-before-retry
      source: conditions
    probe:
      path: /storage/v1/b/{bucket}/o/{query:name}
      answers:
        - {status: 404, says: absent}
        - {status: 200, at: 'json:/md5Hash', is: '{body:md5-base64}', says: applied}
        - {status: 200, says: differs}
      window: 5m
      source: insert
    source: retry
  - name: insert object with metadata
    methods: [POST]
    path: /upload/storage/v1/b/{bucket}/o
    query: {uploadType: multipart}
    kind: mutation
    retry_safety: idempotent
    precondition:
      one_of: ['query:ifGenerationMatch']
      missing: inspect-before-retry
      source: conditions
    source: retry
  - name: change object acl
    methods: [POST, PUT, PATCH, DELETE]
    path: /storage/v1/b/{bucket}/o/{object...}/acl/**
    kind: mutation
    retry_safety: inspect-before-retry
    source: retry
  - name: copy object
    methods: [POST]
    path: /storage/v1/b/{bucket}/o/{object...}/copyTo/b/{target}/o/{copy...}
    kind: mutation
    retry_safety: idempotent
    precondition:
      one_of: ['query:ifGenerationMatch']
      missing: inspect-before-retry
      source: conditions
    source: retry
  - name: rewrite object
    methods: [POST]
    path: /storage/v1/b/{bucket}/o/{object...}/rewriteTo/b/{target}/o/{copy...}
    kind: mutation
    retry_safety: idempotent
    precondition:
      one_of: ['query:ifGenerationMatch']
      missing: inspect-before-retry
      source: conditions
    source: retry
  - name: compose object
    methods: [POST]
    path: /storage/v1/b/{bucket}/o/{object...}/compose
    kind: mutation
    retry_safety: idempotent
    precondition:
      one_of: ['query:ifGenerationMatch']
      missing: inspect-before-retry
      source: conditions
    source: retry
  - name: update metadata
    methods: [PUT, PATCH]
    path: /storage/v1/b/{bucket}/o/{object...}
    kind: mutation
    retry_safety: idempotent
    precondition:
      one_of: ['query:ifMetagenerationMatch']
      missing: inspect-before-retry
      source: conditions
    source: retry
  - name: delete object
    methods: [DELETE]
    path: /storage/v1/b/{bucket}/o/{object...}
    kind: mutation
    retry_safety: idempotent
    precondition:
      one_of: ['query:ifGenerationMatch', 'query:generation']
      missing: inspect-before-retry
      source: conditions
    probe:
      path: /storage/v1/b/{bucket}/o/{object}
      answers: [{status: 404, says: applied}, {status: 200, says: absent}]
      window: 5m
    source: retry
