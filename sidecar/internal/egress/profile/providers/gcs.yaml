# Whole objects are streamed only to hosts in googleapis.com. A compatible store may keep an incomplete body.
#
# Limits:
# - If a response is lost, and the retry then fails its precondition, the outcome stays unknown.
# - If the response to a chunk is lost, and the client continues at another offset, that chunk stays unknown.
# - A large rewrite takes several requests. All but the last are listed as failed.
name: gcs
title: Google Cloud Storage, JSON API and objects of the XML API
domains: [googleapis.com]
sources:
  retry: https://cloud.google.com/storage/docs/retry-strategy
  conditions: https://cloud.google.com/storage/docs/request-preconditions
  resumable: https://cloud.google.com/storage/docs/performing-resumable-uploads
  gsutil: GoogleCloudPlatform/gsutil gslib/third_party/storage_apitools/storage_v1_client.py (its path for resumable uploads)
  classes: googleapis/conformance-tests storage/v1/retry_tests.json (which methods are idempotent)
  delete: https://cloud.google.com/storage/docs/json_api/v1/objects/delete
  rewrite: https://cloud.google.com/storage/docs/json_api/v1/objects/rewrite
  move: https://cloud.google.com/storage/docs/json_api/v1/objects/move
  restore: https://cloud.google.com/storage/docs/json_api/v1/objects/restore
  batch: https://cloud.google.com/storage/docs/batch
  xml: https://cloud.google.com/storage/docs/xml-api/reference-methods
  xml-resumable: https://cloud.google.com/storage/docs/xml-api/post-object-resumable
  xml-multipart: https://cloud.google.com/storage/docs/multipart-uploads
  api: googleapis/google-api-go-client storage/v1/storage-api.json
  signature-v2: https://cloud.google.com/storage/docs/access-control/signed-urls-v2
  insert: https://cloud.google.com/storage/docs/json_api/v1/objects/insert
  signature: https://cloud.google.com/storage/docs/authentication/signatures
  aws: https://cloud.google.com/storage/docs/aws-simple-migration (the XML API accepts the signatures of tools for S3)
refusals: google
signed:
  - {at: 'header:Authorization', prefix: GOOG, source: 'signature, aws'}
  - {at: 'header:Authorization', prefix: AWS, source: aws}
  - {at: 'query:X-Goog-Signature', source: signature}
  - {at: 'query:X-Amz-Signature', source: aws}
  - {at: 'query:GoogleAccessId', source: signature-v2}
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
  - &continue
    name: continue resumable upload
    methods: [PUT, POST]
    path: /upload/storage/v1/b/{bucket}/o
    query: {upload_id: '*'}
    kind: mutation
    retry_safety: idempotent
    atomic: true
    done: [308]
    note: 'an empty PUT to the session with "Content-Range: bytes */*" shows how far the upload is'
    source: resumable
  - &cancel
    name: cancel resumable upload
    methods: [DELETE]
    path: /upload/storage/v1/b/{bucket}/o
    query: {upload_id: '*'}
    kind: mutation
    retry_safety: idempotent
    harmless: true
    done: [499]
    source: resumable
  - &start
    name: start resumable upload
    methods: [POST]
    path: /upload/storage/v1/b/{bucket}/o
    query: {uploadType: resumable}
    kind: mutation
    retry_safety: idempotent
    harmless: true
    note: another session changes no object
    source: resumable
  - {<<: *continue, path: '/resumable/upload/storage/v1/b/{bucket}/o', source: 'resumable, gsutil'}
  - {<<: *cancel, path: '/resumable/upload/storage/v1/b/{bucket}/o', source: 'resumable, gsutil'}
  - {<<: *start, path: '/resumable/upload/storage/v1/b/{bucket}/o', source: 'resumable, gsutil'}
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
  # These come first, because the name of the new object can be acl, compose or restore.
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
    outcomes:
      - status: 200
        at: 'json:/done'
        is: 'false'
        says: failed
        why: the copy is not there yet, and the client has to go on with the rewriteToken
        source: rewrite
    source: retry
  - name: move object
    methods: [POST]
    path: /storage/v1/b/{bucket}/o/{object...}/moveTo/o/{target...}
    kind: mutation
    retry_safety: idempotent
    precondition: {one_of: ['query:ifGenerationMatch', 'query:ifSourceGenerationMatch'], missing: inspect-before-retry}
    note: GET of both names shows where the object is
    source: move, api
  - &acl
    name: change object acl
    methods: [POST]
    path: /storage/v1/b/{bucket}/o/{object...}/acl
    kind: mutation
    retry_safety: inspect-before-retry
    source: retry, api
  # These name the forms of an entity. A wider path would also fit an object such as config%2Facl%2Frules.
  - &entity
    <<: *acl
    methods: [PUT, PATCH, DELETE]
    path: /storage/v1/b/{bucket}/o/{object...}/acl/user-*
  - {<<: *entity, path: '/storage/v1/b/{bucket}/o/{object...}/acl/group-*'}
  - {<<: *entity, path: '/storage/v1/b/{bucket}/o/{object...}/acl/domain-*'}
  - {<<: *entity, path: '/storage/v1/b/{bucket}/o/{object...}/acl/project-*'}
  - <<: *entity
    path: /storage/v1/b/{bucket}/o/{object...}/acl/{entity}
    when: [{segment: entity, is: [allUsers, allAuthenticatedUsers]}]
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
  - name: restore object
    methods: [POST]
    path: /storage/v1/b/{bucket}/o/{object...}/restore
    kind: mutation
    retry_safety: idempotent
    precondition: {one_of: ['query:ifGenerationMatch'], missing: inspect-before-retry}
    note: without a condition each repeat makes another generation; list the versions of the object
    source: restore, api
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
    query: {generation: '*'}
    kind: mutation
    retry_safety: idempotent
    precondition: {one_of: ['query:generation'], none: ['0'], missing: inspect-before-retry}
    probe:
      path: /storage/v1/b/{bucket}/o/{object}
      same_query: true
      answers: [{status: 404, says: applied}, {status: 200, says: absent}]
      window: 5m
    source: delete, retry
  - name: delete object
    methods: [DELETE]
    path: /storage/v1/b/{bucket}/o/{object...}
    kind: mutation
    retry_safety: idempotent
    precondition:
      one_of: ['query:ifGenerationMatch']
      missing: inspect-before-retry
      source: conditions
    probe:
      path: /storage/v1/b/{bucket}/o/{object}
      answers:
        - {status: 404, says: applied}
        - {status: 200, at: 'json:/generation', is: '{query:ifGenerationMatch}', says: absent}
        - {status: 200, says: differs}
      window: 5m
    source: delete, retry
  - name: create bucket
    methods: [POST]
    path: /storage/v1/b
    kind: mutation
    retry_safety: idempotent
    source: classes
  - name: delete bucket
    methods: [DELETE]
    path: /storage/v1/b/{bucket}
    kind: mutation
    retry_safety: idempotent
    source: classes
  - name: update bucket
    methods: [PUT, PATCH]
    path: /storage/v1/b/{bucket}
    kind: mutation
    retry_safety: idempotent
    precondition: {one_of: ['query:ifMetagenerationMatch'], missing: inspect-before-retry}
    source: classes, conditions
  - name: set bucket policy
    methods: [PUT]
    path: /storage/v1/b/{bucket}/iam
    kind: mutation
    retry_safety: idempotent
    precondition: {one_of: ['json:/etag'], missing: inspect-before-retry}
    source: classes, retry
  - &operation
    name: start operation
    methods: [POST]
    path: /storage/v1/b/{bucket}/o/bulkRestore
    kind: mutation
    outcomes:
      - {status: 200, at: 'json:/error', says: unknown, why: 'the operation has failed, and may have done a part of its work'}
      - {status: 200, at: 'json:/done', is: 'true', says: done}
      - {status: 200, says: unknown, why: 'the operation goes on after the response, and can still fail'}
    note: GET of b/BUCKET/operations shows how it has ended
    source: api
  - {<<: *operation, path: '/storage/v1/b/{bucket}/relocate'}
  - {<<: *operation, path: '/storage/v1/b/{bucket}/folders/{folder...}/deleteRecursive'}
  - {<<: *operation, path: '/storage/v1/b/{bucket}/folders/{folder...}/renameTo/folders/{target...}'}
  - {<<: *operation, path: '/storage/v1/b/{bucket}/{caches}', when: [&caches {segment: caches, is: [anywhereCaches, rapidCaches]}]}
  - {<<: *operation, methods: [PATCH], path: '/storage/v1/b/{bucket}/{caches}/{cache}', when: [*caches]}
  - {<<: *operation, path: '/storage/v1/b/{bucket}/rapidCaches/{cache}/disable'}
  - name: batch
    methods: [POST]
    path: /batch/storage/v1
    kind: mutation
    report: {format: batch}
    note: each call of a batch succeeds or fails by itself; read the objects that it names
    source: batch
  - name: start resumable upload
    methods: [POST]
    path: /{bucket}/{object...}
    when:
      - &xml {segment: bucket, is_not: [storage, upload, resumable, download, batch]}
      - {at: 'header:X-Goog-Resumable', is: [start]}
    kind: mutation
    retry_safety: idempotent
    harmless: true
    source: xml-resumable, resumable
  - name: continue resumable upload
    methods: [PUT]
    path: /{bucket}/{object...}
    query: {upload_id: '*'}
    when: [*xml]
    kind: mutation
    retry_safety: idempotent
    atomic: true
    done: [308]
    source: xml-resumable, resumable
  - name: cancel resumable upload
    methods: [DELETE]
    path: /{bucket}/{object...}
    query: {upload_id: '*'}
    when: [*xml]
    kind: mutation
    retry_safety: idempotent
    harmless: true
    done: [499]
    source: resumable
  - name: complete multipart upload
    methods: [POST]
    path: /{bucket}/{object...}
    query: {uploadId: '*'}
    when: [*xml]
    kind: mutation
    retry_safety: inspect-before-retry
    outcomes:
      - {status: 200, at: 'xml:/CompleteMultipartUploadResult', says: done}
      - {status: 200, says: unknown, why: the response has the status 200 and no result}
    note: HEAD of the object shows its generation and hash
    source: xml-multipart
  - &part
    name: upload part
    methods: [PUT]
    path: /{bucket}/{object...}
    query: {uploadId: '*', partNumber: '*'}
    when: [*xml]
    kind: mutation
    retry_safety: idempotent
    harmless: true
    note: only the request that completes the upload changes an object
    source: xml-multipart
  - {<<: *part, name: start multipart upload, methods: [POST], query: {uploads: '*'}}
  - {<<: *part, name: abort multipart upload, methods: [DELETE], query: {uploadId: '*'}}
  - <<: *acl
    methods: [PUT]
    path: /{bucket}/{object...}
    query: {acl: '*'}
    when: [*xml]
    source: xml, retry
  - name: write object
    methods: [PUT, DELETE]
    path: /{bucket}/{object...}
    when: [*xml]
    kind: mutation
    retry_safety: idempotent
    precondition: {one_of: ['header:X-Goog-If-Generation-Match'], missing: inspect-before-retry, source: conditions}
    note: HEAD of the object shows its generation and hash
    source: xml, retry
