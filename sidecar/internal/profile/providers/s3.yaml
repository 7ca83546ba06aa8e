name: s3
title: S3-compatible object store, bucket in the path
sources:
  put: https://docs.aws.amazon.com/AmazonS3/latest/API/API_PutObject.html
  conditions: https://docs.aws.amazon.com/AmazonS3/latest/userguide/conditional-writes.html
  multipart: https://docs.aws.amazon.com/AmazonS3/latest/userguide/mpuoverview.html
  delete: https://docs.aws.amazon.com/AmazonS3/latest/API/API_DeleteObject.html
  conditional-delete: https://docs.aws.amazon.com/AmazonS3/latest/userguide/conditional-deletes.html
  delete-many: https://docs.aws.amazon.com/AmazonS3/latest/API/API_DeleteObjects.html
  api: https://docs.aws.amazon.com/AmazonS3/latest/API/API_Operations_Amazon_Simple_Storage_Service.html
  etag: https://docs.aws.amazon.com/AmazonS3/latest/API/API_Object.html (when an ETag is the MD5 of the data)
  signature: https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_sigv.html
signed:
  - {at: 'header:Authorization', prefix: AWS, source: signature}
  - {at: 'query:X-Amz-Signature', source: signature}
  - {at: 'query:Signature', source: signature}
routes:
  - name: start multipart upload
    methods: [POST]
    path: /{bucket}/{key...}
    query: {uploads: '*'}
    kind: mutation
    retry_safety: idempotent
    note: another upload id changes no object; it is stored, and paid for, until it is aborted
    source: multipart
  - name: complete multipart upload
    methods: [POST]
    path: /{bucket}/{key...}
    query: {uploadId: '*'}
    kind: mutation
    retry_safety: inspect-before-retry
    note: HEAD of the object shows the ETag that the parts make
    source: multipart
  - name: select
    methods: [POST]
    path: /{bucket}/{key...}
    query: {select: '*', select-type: '*'}
    kind: read
    source: api
  - name: upload part
    methods: [PUT]
    path: /{bucket}/{key...}
    query: {uploadId: '*', partNumber: '*'}
    kind: mutation
    retry_safety: idempotent
    source: multipart
  - name: abort multipart upload
    methods: [DELETE]
    path: /{bucket}/{key...}
    query: {uploadId: '*'}
    kind: mutation
    retry_safety: idempotent
    source: multipart
  - name: tag object
    methods: [PUT, DELETE]
    path: /{bucket}/{key...}
    query: {tagging: '*'}
    kind: mutation
    retry_safety: idempotent
    source: api
  - name: set acl
    methods: [PUT]
    path: /{bucket}/{key...}
    query: {acl: '*'}
    kind: mutation
    retry_safety: idempotent
    source: api
  - name: delete objects
    methods: [POST]
    path: /{bucket}
    query: {delete: '*'}
    kind: mutation
    retry_safety: inspect-before-retry
    source: delete-many
  - name: put object
    methods: [PUT]
    path: /{bucket}/{key...}
    kind: mutation
    retry_safety: idempotent
    precondition:
      one_of: ['header:If-None-Match', 'header:If-Match']
      missing: idempotent
      source: conditions
    note: without a condition a stale writer is not refused, and a repeat writes the same bytes over whatever is there
    probe:
      method: HEAD
      path: /{bucket}/{key}
      answers:
        - {status: 404, says: absent}
        - {status: 200, at: 'header:ETag', is: '"{body:md5}"', says: applied}
      window: 5m
      source: etag
    source: put
  - name: delete object
    methods: [DELETE]
    path: /{bucket}/{key...}
    kind: mutation
    retry_safety: idempotent
    precondition:
      one_of: ['header:If-Match']
      missing: inspect-before-retry
      source: conditional-delete
    probe:
      method: HEAD
      path: /{bucket}/{key}
      answers: [{status: 404, says: applied}, {status: 200, says: absent}]
      window: 5m
    source: delete
