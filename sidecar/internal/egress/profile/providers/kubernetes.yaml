# The server responds to some mistakes of users with 500. The outcomes below count those as failed, so that
# they block no scope.
#
# Limits:
# - A CBOR body hides the name, the version and dryRun, so such a request is always a write.
# - An update whose resourceVersion is not a number gets a 500 that stays unknown.
# - A webhook can refuse the delete of a collection with an unusual status, such as 404 or 429. The sidecar
#   then does not notice that some objects may be gone.
# - A tunnel has succeeded if its session ended cleanly, whatever the exit code of its command.
name: kubernetes
title: Kubernetes API
sources:
  flow: https://kubernetes.io/docs/concepts/cluster-administration/flow-control/
  concepts: https://kubernetes.io/docs/reference/using-api/api-concepts/
  dry-run: https://kubernetes.io/docs/reference/using-api/api-concepts/#dry-run
  conventions: https://github.com/kubernetes/community/blob/master/contributors/devel/sig-architecture/api-conventions.md (concurrency control and consistency)
  preconditions: https://pkg.go.dev/k8s.io/apimachinery/pkg/apis/meta/v1#Preconditions
  generate-name: https://kubernetes.io/docs/reference/using-api/api-concepts/#generated-values
  groups: kubernetes/kubernetes pkg/controlplane/instance.go (the groups that the API server serves itself, beside apiextensions and apiregistration)
  admission: kubernetes/apiserver pkg/admission/errors.go (a refusal by admission has a name in its details)
  policy: kubernetes/apiserver pkg/admission/plugin/policy/validating/policy_decision.go (a policy refuses with 401, 403, 413 or 422)
  delete: kubernetes/apiserver pkg/endpoints/handlers/delete.go (reads the query only if there is no body)
  store: kubernetes/apiserver pkg/registry/generic/registry/store.go
  eviction: https://kubernetes.io/docs/concepts/scheduling-eviction/api-eviction/
  evict: kubernetes/kubernetes pkg/registry/core/pod/storage/eviction.go
  pods: kubernetes/kubernetes pkg/registry/core/pod/storage/storage.go
  connect: kubernetes/kubernetes pkg/registry/core/pod/rest/subresources.go
  proxy: https://kubernetes.io/docs/tasks/access-application-cluster/access-cluster-services/
  token: kubernetes/kubernetes pkg/registry/core/serviceaccount/storage/token.go
  authorization: https://kubernetes.io/docs/reference/access-authn-authz/authorization/#checking-api-access
  authentication: https://kubernetes.io/docs/reference/kubernetes-api/authentication-resources/token-review-v1/
  ttl: https://kubernetes.io/docs/concepts/workloads/controllers/ttlafterfinished/
  identity: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#uids
  owners: https://kubernetes.io/docs/concepts/architecture/garbage-collection/#owners-dependents
  timeout: kubernetes/apiserver pkg/server/config.go (the server ends a request after RequestTimeout, 60 seconds by default)
  apply: kubernetes/apimachinery pkg/util/managedfields/internal/structuredmerge.go (Apply checks both objects against the schema before it merges them)
  merge: kubernetes/apimachinery pkg/util/strategicpatch/patch.go
  patch: kubernetes/apiserver pkg/endpoints/handlers/patch.go (the server stores an object only after the patch and admission have passed)
  size: kubernetes/apiserver pkg/endpoints/handlers/rest.go (isTooLargeError, after which the handlers know that nothing is stored)
  webhook: kubernetes/apiserver pkg/util/webhook/error.go
limits: {status: 429, source: flow}
refusals: kubernetes
outcomes:
  - &typo
    status: 500
    at: 'json:/message'
    starts: failed to create typed patch object
    says: failed
    why: the applied object does not fit its schema
    source: apply
  - {<<: *typo, starts: failed to create typed live object, why: the stored object does not fit its schema}
routes:
  - name: review access
    methods: [POST]
    path: /apis/authorization.k8s.io/**
    kind: read
    source: authorization
  - name: review token
    methods: [POST]
    path: /apis/authentication.k8s.io/**
    kind: read
    source: authentication

  # These do not know dryRun, so they come before the dry runs.
  - &through
    name: call through
    methods: [POST, PUT, PATCH, DELETE]
    path: /api/{version}/namespaces/{namespace}/{resources}/{name}/proxy/**
    kind: mutation
    note: it reaches a program behind the cluster, of which nothing is known here
    source: proxy
  - <<: *through
    path: /api/{version}/nodes/{name}/proxy/**
  - <<: *through
    path: /apis/{group}/{version}/namespaces/{namespace}/{resources}/{name}/proxy/**
    when:
      - segment: group
        is_not: &built-in
          - admissionregistration.k8s.io
          - apiextensions.k8s.io
          - apiregistration.k8s.io
          - apps
          - autoscaling
          - batch
          - certificates.k8s.io
          - coordination.k8s.io
          - discovery.k8s.io
          - events.k8s.io
          - flowcontrol.apiserver.k8s.io
          - internal.apiserver.k8s.io
          - lifecycle.k8s.io
          - networking.k8s.io
          - node.k8s.io
          - policy
          - rbac.authorization.k8s.io
          - resource.k8s.io
          - scheduling.k8s.io
          - storage.k8s.io
          - storagemigration.k8s.io
    source: proxy, groups
  - <<: *through
    path: /apis/{group}/{version}/{resources}/{name}/proxy/**
    when: [{segment: group, is_not: *built-in}, {segment: resources, is_not: [namespaces]}]
    source: proxy, groups
  - name: exec
    path: /api/{version}/namespaces/{namespace}/pods/{name}/exec
    kind: mutation
    upgrade: true
    note: what a command does in a container cannot be found out by the API
    source: connect
  - name: attach
    path: /api/{version}/namespaces/{namespace}/pods/{name}/attach
    kind: mutation
    upgrade: true
    source: connect
  - name: forward port
    path: /api/{version}/namespaces/{namespace}/pods/{name}/portforward
    kind: mutation
    upgrade: true
    source: connect
  - name: request token
    methods: [POST]
    path: /api/{version}/namespaces/{namespace}/serviceaccounts/{name}/token
    kind: mutation
    retry_safety: idempotent
    harmless: true
    note: the server stores no token, and one that nobody received expires unused
    source: token

  # Dry runs. Another server may be behind a group that is not built in, and may ignore dryRun.
  - &dry-delete
    name: dry run
    methods: [DELETE]
    path: /api/**
    when: [&dry-body {at: 'json:/dryRun/0', is: [All]}]
    kind: read
    source: dry-run, delete
  - <<: *dry-delete
    query: {dryRun: All}
    when: [&no-body {at: 'body:size', is: ['0']}]
  - <<: *dry-delete
    path: /apis/{group}/**
    when: [&own-group {segment: group, is: *built-in}, *dry-body]
    source: dry-run, delete, groups
  - <<: *dry-delete
    path: /apis/{group}/**
    query: {dryRun: All}
    when: [*own-group, *no-body]
    source: dry-run, delete, groups
  - &dry-evict
    name: dry run
    methods: [POST]
    path: /api/{version}/namespaces/{namespace}/pods/{name}/eviction
    query: {dryRun: All}
    kind: read
    source: evict
  - <<: *dry-evict
    query: {}
    when: [{at: 'json:/deleteOptions/dryRun/0', is: [All]}]
  - &dry-write
    name: dry run
    methods: [POST, PUT, PATCH]
    path: /api/**
    query: {dryRun: All}
    kind: read
    source: dry-run
  - <<: *dry-write
    path: /apis/{group}/**
    when: [*own-group]
    source: dry-run, groups

  - name: evict
    methods: [POST]
    path: /api/{version}/namespaces/{namespace}/pods/{name}/eviction
    kind: mutation
    retry_safety: inspect-before-retry
    outcomes:
      - status: 500
        at: 'json:/message'
        is: This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.
        says: failed
        why: the pod has more than one disruption budget
    note: a StatefulSet creates a pod of the same name again. Compare its creationTimestamp with the time of the request
    probe:
      path: /api/{version}/namespaces/{namespace}/pods/{name}
      answers:
        - {status: 404, says: applied}
        - {status: 200, at: 'json:/metadata/deletionTimestamp', says: applied}
        - {status: 200, at: 'json:/metadata/uid', is: '{json:/deleteOptions/preconditions/uid}', says: absent}
        - {status: 200, says: differs}
      window: 2m
      source: eviction, identity, timeout
    source: eviction, evict
  - name: bind
    methods: [POST]
    path: /api/{version}/namespaces/{namespace}/pods/{name}/binding
    kind: mutation
    retry_safety: inspect-before-retry
    note: spec.nodeName of the pod shows whether it is bound
    source: pods

  # Only an object that stays until it is deleted proves by its absence that it was not created.
  # An object with an owner does not, and neither does a custom resource with the name of a built-in one.
  - &create
    name: create
    methods: [POST]
    path: /{collection...}
    when: [{at: 'json:/metadata/ownerReferences'}]
    kind: mutation
    retry_safety: inspect-before-retry
    precondition:
      one_of: ['json:/metadata/name']
      missing: manual-only
      source: generate-name
    # A delete has no such rules: the server can call a webhook again after it has marked the object.
    outcomes:
      - &webhook-down
        status: 500
        at: 'json:/message'
        starts: 'Internal error occurred: failed calling webhook'
        says: failed
        why: the call of an admission webhook failed
        source: webhook, store
      - &too-large
        status: 500
        at: 'json:/message'
        is: 'etcdserver: request is too large'
        says: failed
        why: the object is too large for etcd
        source: size
      - &too-large-to-send
        status: 500
        at: 'json:/message'
        starts: 'rpc error: code = ResourceExhausted desc = trying to send message larger than max'
        says: failed
        why: the object is too large for etcd
        source: size
    note: >-
      jobs, pods, objects with an owner and many custom objects are removed when they have ended, so a missing one may
      have run: look at the events of the namespace
    probe:
      path: /{collection}/{json:/metadata/name}
      answers: [{status: 200, says: differs}]
      window: 2m
      source: ttl, owners
    source: concepts
  - &create-lasting
    <<: *create
    path: /api/{parent...}/{resources}
    when:
      - segment: resources
        is: [configmaps, limitranges, namespaces, persistentvolumeclaims, resourcequotas, secrets, serviceaccounts, services]
    note: >-
      a second object of one name is refused with 409. With generateName every repeat creates another object: list the
      objects by creationTimestamp
    probe: &lasting
      path: /api/{parent}/{resources}/{json:/metadata/name}
      answers: [{status: 404, says: absent}, {status: 200, says: differs}]
      window: 2m
      source: concepts, timeout
  - <<: *create-lasting
    path: /apis/{group}/{parent...}/{resources}
    when:
      - *own-group
      - segment: resources
        is: [
          clusterrolebindings, clusterroles, cronjobs, customresourcedefinitions, daemonsets, deployments, horizontalpodautoscalers,
          ingresses, networkpolicies, poddisruptionbudgets, priorityclasses, rolebindings, roles, statefulsets, storageclasses]
    probe:
      <<: *lasting
      path: /apis/{group}/{parent}/{resources}/{json:/metadata/name}
  - <<: *create
    when: []

  - &update
    name: update
    methods: [PUT]
    path: /{object...}
    kind: mutation
    retry_safety: idempotent
    precondition:
      one_of: ['json:/metadata/resourceVersion']
      none: ['0']
      missing: inspect-before-retry
      source: conventions, store
    outcomes: [*webhook-down, *too-large, *too-large-to-send]
    note: without resourceVersion the last writer wins; with it a change in between is refused with 409
    probe:
      path: /{object}
      answers:
        - {status: 200, at: 'json:/metadata/resourceVersion', is: '{json:/metadata/resourceVersion}', says: absent}
        - {status: 200, says: differs}
        - {status: 404, says: differs}
      window: 2m
      source: conventions, timeout
    source: conventions
  - <<: *update
    name: patch
    methods: [PATCH]
    outcomes:
      - *webhook-down
      - *too-large
      - *too-large-to-send
      - status: 500
        at: 'json:/message'
        starts: failed to convert new object
        says: failed
        why: a value of the applied object does not fit its type
        source: apply, patch
      - &bad-patch
        status: 500
        at: 'json:/message'
        starts: 'map: map['
        says: failed
        why: an item of a list in the patch lacks its merge key
        source: merge, patch
      - {<<: *bad-patch, starts: list element types are not identical, why: an item of a list in the patch has the wrong type}
      - {<<: *bad-patch, starts: 'unknown patch type:', why: the patch has an unknown directive}
    source: concepts, conventions

  - &delete-all
    name: delete all
    methods: [DELETE]
    path: /api/{version}/{resources}
    kind: mutation
    outcomes:
      # The server deletes one object after another, and stops at the first that is refused.
      - &partly {status: 400, says: unknown, why: 'refused by the provider, which may have deleted other objects of the collection before'}
      - {<<: *partly, status: 401, at: 'json:/details/name', source: 'policy, admission'}
      - {<<: *partly, status: 403, at: 'json:/details/name', source: 'store, admission'}
      - {status: 403, at: 'json:/details/kind', says: failed, why: the caller may not delete the collection, source: admission}
      - {<<: *partly, status: 403}
      - {<<: *partly, status: 409}
      - {<<: *partly, status: 410} # the token for the next page has expired
      - {<<: *partly, status: 413, source: policy}
      - {<<: *partly, status: 422}
    note: list the collection with the same selectors
    source: delete, store
  - <<: *delete-all
    path: /apis/{group}/{version}/{resources}
  - <<: *delete-all
    name: delete all in a namespace
    path: /api/{version}/namespaces/{namespace}/{resources}
  - <<: *delete-all
    name: delete all in a namespace
    path: /apis/{group}/{version}/namespaces/{namespace}/{resources}

  # A grace period is often given to hurry an object that was terminating before the request.
  - &delete
    name: delete
    methods: [DELETE]
    path: /{object...}
    when: [{at: 'json:/gracePeriodSeconds'}]
    kind: mutation
    retry_safety: idempotent
    done: [202]
    precondition:
      one_of: ['json:/preconditions/uid', 'json:/preconditions/resourceVersion']
      missing: inspect-before-retry
      source: preconditions
    note: >-
      a controller may create an object of the same name again, and without the uid a retry would delete that one.
      Compare its creationTimestamp with the time of the request
    probe:
      path: /{object}
      answers:
        - {status: 404, says: applied}
        - {status: 200, at: 'json:/metadata/deletionTimestamp', says: differs}
        - &same-uid {status: 200, at: 'json:/metadata/uid', is: '{json:/preconditions/uid}', says: absent}
        - {status: 200, says: differs}
      window: 2m
      source: store, identity, timeout
    source: delete
  - <<: *delete
    query: {gracePeriodSeconds: '*'}
    when: []
  - <<: *delete
    when: []
    probe:
      path: /{object}
      answers:
        - {status: 404, says: applied}
        - {status: 200, at: 'json:/metadata/deletionTimestamp', says: applied}
        - *same-uid
        - {status: 200, says: differs}
      window: 2m
      source: store, identity, timeout
