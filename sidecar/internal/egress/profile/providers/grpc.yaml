name: grpc
title: any gRPC service
sources:
  health: https://github.com/grpc/grpc/blob/master/doc/health-checking.md
  reflection: https://github.com/grpc/grpc/blob/master/doc/server-reflection.md (v1 is in grpc/grpc-go reflection/grpc_reflection_v1)
  channelz: https://github.com/grpc/proposal/blob/master/A14-channelz.md
  operations: googleapis/googleapis google/longrunning/operations.proto
routes:
  - name: health
    methods: [POST]
    path: /grpc.health.v1.Health/*
    kind: read
    source: health
  - name: reflection
    methods: [POST]
    path: /grpc.reflection.v1.ServerReflection/*
    kind: read
    source: reflection
  - name: reflection
    methods: [POST]
    path: /grpc.reflection.v1alpha.ServerReflection/*
    kind: read
    source: reflection
  - name: channelz
    methods: [POST]
    path: /grpc.channelz.v1.Channelz/*
    kind: read
    source: channelz
  - name: read operation
    methods: [POST]
    path: /google.longrunning.Operations/{method}
    when: [{segment: method, is: [GetOperation, ListOperations, WaitOperation]}]
    kind: read
    source: operations
