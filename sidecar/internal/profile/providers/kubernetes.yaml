name: kubernetes
title: Kubernetes API
sources:
  flow: https://kubernetes.io/docs/concepts/cluster-administration/flow-control/
  concepts: https://kubernetes.io/docs/reference/using-api/api-concepts/
  conventions: https://github.com/kubernetes/community/blob/master/contributors/devel/sig-architecture/api-conventions.md (concurrency control and consistency)
  preconditions: https://pkg.go.dev/k8s.io/apimachinery/pkg/apis/meta/v1#Preconditions
  generate-name: https://github.com/kubernetes/enhancements/tree/master/keps/sig-api-machinery/4420-retry-generate-name
limits: {status: 429, source: flow}
routes:
  - name: review access
    methods: [POST]
    path: /apis/authorization.k8s.io/**
    kind: read
    source: concepts
  - name: review token
    methods: [POST]
    path: /apis/authentication.k8s.io/**
    kind: read
    source: concepts
  - name: call through
    methods: [POST, PUT, PATCH, DELETE]
    path: /{object...}/proxy/**
    kind: mutation
    note: it reaches a program behind the cluster, of which nothing is known here
    source: concepts
  - name: exec
    path: /api/{version}/namespaces/{namespace}/pods/{name}/exec
    kind: mutation
    upgrade: true
    note: what a command does in a container cannot be found out by the API
    source: concepts
  - name: attach
    path: /api/{version}/namespaces/{namespace}/pods/{name}/attach
    kind: mutation
    upgrade: true
    source: concepts
  - name: forward port
    path: /api/{version}/namespaces/{namespace}/pods/{name}/portforward
    kind: mutation
    upgrade: true
    source: concepts
  - name: evict
    methods: [POST]
    path: /api/{version}/namespaces/{namespace}/pods/{name}/eviction
    kind: mutation
    retry_safety: inspect-before-retry
    probe:
      path: /api/{version}/namespaces/{namespace}/pods/{name}
      answers:
        - {status: 404, says: applied}
        - {status: 200, at: 'json:/metadata/deletionTimestamp', says: applied}
        - {status: 200, says: absent}
      window: 2m
    source: concepts
  - name: bind
    methods: [POST]
    path: /api/{version}/namespaces/{namespace}/pods/{name}/binding
    kind: mutation
    retry_safety: inspect-before-retry
    source: concepts
  - name: request token
    methods: [POST]
    path: /api/{version}/namespaces/{namespace}/serviceaccounts/{name}/token
    kind: mutation
    retry_safety: idempotent
    note: another token harms nobody and runs out by itself
    source: concepts
  - name: dry run
    methods: [POST, PUT, PATCH, DELETE]
    path: /{object...}
    query: {dryRun: All}
    kind: read
    note: what comes before this entry may not know dryRun
    source: concepts
  - name: create
    methods: [POST]
    path: /{collection...}
    kind: mutation
    retry_safety: inspect-before-retry
    precondition:
      one_of: ['json:/metadata/name']
      source: generate-name
    note: >-
      with generateName every repeat makes another object, and none can be recognised. Of a fixed name a second one is
      refused with 409
    probe:
      path: /{collection}/{json:/metadata/name}
      answers: [{status: 404, says: absent}, {status: 200, says: differs}]
      window: 2m
    source: concepts
  - name: update
    methods: [PUT]
    path: /{object...}
    kind: mutation
    retry_safety: idempotent
    precondition:
      one_of: ['json:/metadata/resourceVersion']
      none: ['0']
      source: conventions
    note: without resourceVersion the last writer wins; with it a change in between is refused with 409
    probe:
      path: /{object}
      answers:
        - {status: 200, at: 'json:/metadata/resourceVersion', is: '{json:/metadata/resourceVersion}', says: absent}
        - {status: 200, says: differs}
        - {status: 404, says: differs}
      window: 2m
    source: conventions
  - name: patch
    methods: [PATCH]
    path: /{object...}
    kind: mutation
    retry_safety: idempotent
    precondition:
      one_of: ['json:/metadata/resourceVersion']
      none: ['0']
      missing: inspect-before-retry
      source: conventions
    source: conventions
  - name: delete all in a namespace
    methods: [DELETE]
    path: /api/{version}/namespaces/{namespace}/{resources}
    kind: mutation
    source: concepts
  - name: delete all in a namespace
    methods: [DELETE]
    path: /apis/{group}/{version}/namespaces/{namespace}/{resources}
    kind: mutation
    source: concepts
  - name: delete all
    methods: [DELETE]
    path: /api/{version}/{resources}
    kind: mutation
    source: concepts
  - name: delete all
    methods: [DELETE]
    path: /apis/{group}/{version}/{resources}
    kind: mutation
    source: concepts
  - name: delete
    methods: [DELETE]
    path: /{object...}
    kind: mutation
    retry_safety: idempotent
    precondition:
      one_of: ['json:/preconditions/uid']
      missing: inspect-before-retry
      source: preconditions
    note: without the uid a repeat could delete an object that was made anew
    probe:
      path: /{object}
      answers:
        - {status: 404, says: applied}
        - {status: 200, at: 'json:/metadata/deletionTimestamp', says: applied}
        - {status: 200, says: absent}
      window: 2m
    source: concepts
