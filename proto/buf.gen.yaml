version: v2
clean: false
plugins:
  # From the main module, so that it has the version of its library.
  - local: ["go", "run", "google.golang.org/protobuf/cmd/protoc-gen-go"]
    out: .
    opt: paths=source_relative
  - local: ["go", "run", "-modfile=../deploy/tools/go.mod", "google.golang.org/grpc/cmd/protoc-gen-go-grpc"]
    out: .
    opt: paths=source_relative
  - local: ["go", "run", "-modfile=../deploy/tools/go.mod", "github.com/grpc-ecosystem/grpc-gateway/v2/protoc-gen-grpc-gateway"]
    out: .
    opt:
      - paths=source_relative
      - grpc_api_configuration=http.yaml
  # The input of internal/openapi, which writes openapi.json.
  - local: ["go", "run", "-modfile=../deploy/tools/go.mod", "github.com/grpc-ecosystem/grpc-gateway/v2/protoc-gen-openapiv2"]
    out: ../bin
    strategy: all
    opt:
      - grpc_api_configuration=http.yaml
      - allow_merge=true
      - json_names_for_fields=false
      - openapi_naming_strategy=simple
      - simple_operation_ids=true
      - disable_default_errors=true
