# Whole objects are streamed only to hosts in amazonaws.com and amazonaws.com.cn. A compatible store may keep an
# incomplete body.
#
# Limits:
# - A restore counts as succeeded, although the object is available only hours later.
# - With MinIO, a DeleteObjects that names a locked version or a malformed version ID stays unknown.
name: s3
title: S3-compatible object store, bucket in the path
domains: [amazonaws.com, amazonaws.com.cn]
sources:
  put: https://docs.aws.amazon.com/AmazonS3/latest/API/API_PutObject.html (S3 never adds partial objects)
  conditions: https://docs.aws.amazon.com/AmazonS3/latest/userguide/conditional-writes.html
  multipart: https://docs.aws.amazon.com/AmazonS3/latest/userguide/mpuoverview.html
  delete: https://docs.aws.amazon.com/AmazonS3/latest/API/API_DeleteObject.html
  conditional-delete: https://docs.aws.amazon.com/AmazonS3/latest/userguide/conditional-deletes.html
  delete-many: https://docs.aws.amazon.com/AmazonS3/latest/API/API_DeleteObjects.html
  api: https://docs.aws.amazon.com/AmazonS3/latest/API/API_Operations_Amazon_Simple_Storage_Service.html
  etag: https://docs.aws.amazon.com/AmazonS3/latest/API/API_Object.html (when an ETag is the MD5 of the data)
  signature: https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_sigv.html
  copy: https://docs.aws.amazon.com/AmazonS3/latest/API/API_CopyObject.html (a 200 can contain an error)
  complete: https://docs.aws.amazon.com/AmazonS3/latest/API/API_CompleteMultipartUpload.html
  restore: https://docs.aws.amazon.com/AmazonS3/latest/API/API_RestoreObject.html
  rename: https://docs.aws.amazon.com/AmazonS3/latest/API/API_RenameObject.html
  errors: https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html
  retry: https://docs.aws.amazon.com/AmazonS3/latest/userguide/ErrorBestPractices.html (retry after InternalError and SlowDown)
  sdk: aws/aws-sdk-go service/s3/statusok_error.go (an empty 200 to a copy or to the end of an upload is an error too)
  annotations: aws/aws-sdk-go-v2 service/s3/api_op_PutObjectAnnotation.go
  restore-job: aws/aws-sdk-go-v2 service/s3/types/types.go (RestoreRequest with an OutputLocation)
refusals: s3
outcomes:
  - {status: 200, at: 'xml:/Error', says: unknown, why: the response has the status 200 and contains an error, source: copy}
  - {status: 409, at: 'xml:/Error/Code', is: ConditionalRequestConflict, says: not-begun, why: another write of the key was under way, source: conditions}
  - {status: 409, at: 'xml:/Error/Code', is: OperationAborted, says: not-begun, why: another operation was under way, source: errors}
  - {status: 400, at: 'xml:/Error/Code', is: RequestTimeout, says: not-begun, why: the body did not arrive in time, source: errors}
  # No document says that S3 has not processed a request that it throttles. The retry of the SDK settles it.
  - {status: 503, at: 'xml:/Error/Code', is: SlowDown, says: unknown, why: throttled by a response that does not say whether the provider acted, source: retry}
signed:
  - {at: 'header:Authorization', prefix: AWS, source: signature}
  - {at: 'query:X-Amz-Signature', source: signature}
  - {at: 'query:Signature', source: signature}
routes:
  - name: complete multipart upload
    methods: [POST]
    path: /{key...}
    query: {uploadId: '*'}
    kind: mutation
    retry_safety: idempotent
    outcomes:
      - {status: 200, at: 'xml:/Error/Code', is: InvalidPart, says: failed, why: a part is missing}
      - {status: 200, at: 'xml:/Error/Code', is: InvalidPartOrder, says: failed, why: the parts are out of order}
      - {status: 200, at: 'xml:/Error/Code', is: EntityTooSmall, says: failed, why: a part is too small}
      - {status: 200, at: 'xml:/Error/Code', is: NoSuchUpload, says: failed, why: the upload has ended or was aborted}
      - {status: 200, at: 'xml:/Error/Code', is: PreconditionFailed, says: failed, why: the condition does not hold}
      - &conflict {status: 409, at: 'xml:/Error/Code', is: ConditionalRequestConflict, says: failed, why: the upload has to start again after a conflict}
      - {<<: *conflict, status: 200}
      # S3 sends spaces while it works, so only the result shows that it has finished.
      - {status: 200, at: 'xml:/CompleteMultipartUploadResult', says: done}
      - {status: 200, says: unknown, why: the response has the status 200 and no result, source: 'complete, sdk'}
    note: an upload id makes one object only. HEAD of the object shows the ETag that the parts make
    source: complete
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
  - name: set legal hold
    methods: [PUT]
    path: /{bucket}/{key...}
    query: {legal-hold: '*'}
    kind: mutation
    retry_safety: idempotent
    source: api
  - name: set retention
    methods: [PUT]
    path: /{bucket}/{key...}
    query: {retention: '*'}
    kind: mutation
    retry_safety: idempotent
    source: api
  - name: set encryption
    methods: [PUT]
    path: /{bucket}/{key...}
    query: {encryption: '*'}
    kind: mutation
    retry_safety: idempotent
    source: api
  - name: annotate object
    methods: [PUT, DELETE]
    path: /{bucket}/{key...}
    query: {annotation: '*'}
    kind: mutation
    retry_safety: idempotent
    source: annotations
  - name: rename object
    methods: [PUT]
    path: /{key...}
    query: {renameObject: '*'}
    kind: mutation
    retry_safety: idempotent
    precondition: {one_of: ['header:X-Amz-Client-Token'], missing: inspect-before-retry}
    note: HEAD of both keys shows where the object is
    source: rename
  - name: restore object
    methods: [POST]
    path: /{key...}
    query: {restore: '*'}
    when: [{at: 'xml:/RestoreRequest/OutputLocation'}]
    kind: mutation
    retry_safety: inspect-before-retry
    outcomes: &expedited
      - {status: 503, at: 'xml:/Error/Code', is: GlacierExpeditedRetrievalNotAvailable, says: not-begun, why: S3 has no capacity for an expedited retrieval}
    note: it starts a job that writes objects later, and a retry may start another one; list the output location
    source: restore-job
  - name: restore object
    methods: [POST]
    path: /{key...}
    query: {restore: '*'}
    kind: mutation
    retry_safety: idempotent
    done: [202]
    outcomes: *expedited
    note: HEAD of the object shows x-amz-restore
    source: restore
  - name: delete objects
    methods: [POST]
    path: /**
    query: {delete: '*'}
    kind: mutation
    retry_safety: idempotent
    outcomes:
      - &kept {status: 200, at: 'xml:/DeleteResult/Error/Code', is: AccessDenied, says: failed, why: the response lists keys that were not deleted}
      - {<<: *kept, is: PreconditionFailed}
      - {status: 200, at: 'xml:/DeleteResult/Error', says: unknown, why: the response lists keys that may not have been deleted}
    note: in a bucket with versions a retry adds delete markers
    source: delete-many, retry
  # These follow the routes above, so that a query which also names one of those is neither harmless nor a read.
  - name: start multipart upload
    methods: [POST]
    path: /{key...}
    query: {uploads: '*'}
    kind: mutation
    retry_safety: idempotent
    harmless: true
    note: another upload id changes no object; it is stored, and paid for, until it is aborted
    source: multipart
  - name: upload part
    methods: [PUT]
    path: /{key...}
    query: {uploadId: '*', partNumber: '*'}
    kind: mutation
    retry_safety: idempotent
    harmless: true
    note: only the request that completes the upload changes an object, and it names the ETag of each part
    source: multipart
  - name: abort multipart upload
    methods: [DELETE]
    path: /{key...}
    query: {uploadId: '*'}
    kind: mutation
    retry_safety: idempotent
    harmless: true
    source: multipart
  - name: select
    methods: [POST]
    path: /{key...}
    query: {select: '*', select-type: '*'}
    kind: read
    source: api
  - name: copy object
    methods: [PUT]
    path: /{key...}
    when: [{at: 'header:X-Amz-Copy-Source'}]
    kind: mutation
    retry_safety: idempotent
    outcomes:
      - {status: 200, at: 'xml:/CopyObjectResult', says: done}
      - {status: 200, says: unknown, why: the response has the status 200 and no result, source: 'copy, sdk'}
    note: HEAD of the copy shows when it was written
    source: copy, retry
  - name: put object
    methods: [PUT]
    path: /{bucket}/{key...}
    kind: mutation
    retry_safety: idempotent
    atomic: true
    precondition:
      one_of: ['header:If-None-Match', 'header:If-Match']
      missing: idempotent
      source: conditions
    note: without a condition a stale writer is not refused, and a retry writes the same bytes over whatever is there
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
    path: /{key...}
    query: {versionId: '*'}
    kind: mutation
    retry_safety: idempotent
    note: HEAD with the same versionId shows whether the version is there
    source: delete
  - name: delete object
    methods: [DELETE]
    path: /{bucket}/{key...}
    kind: mutation
    retry_safety: idempotent
    precondition:
      one_of: ['header:If-Match']
      missing: idempotent
      source: conditional-delete, retry
    note: without a condition a retry deletes whatever is there; in a bucket with versions it adds a delete marker
    probe:
      method: HEAD
      path: /{bucket}/{key}
      answers:
        - {status: 404, says: applied}
        - {status: 200, at: 'header:ETag', is: '{header:If-Match}', says: absent}
        - {status: 200, says: differs}
      window: 5m
    source: delete
  - name: put or delete
    methods: [PUT, DELETE]
    path: /**
    kind: mutation
    retry_safety: idempotent
    note: this is a bucket or one of its settings, or an object of a bucket in the host. GET of the same address shows it
    source: api, retry
