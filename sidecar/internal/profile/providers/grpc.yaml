name: grpc
title: any gRPC service
sources:
  health: https://github.com/grpc/grpc/blob/master/doc/health-checking.md
  reflection: https://github.com/grpc/grpc/blob/master/doc/server-reflection.md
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
