// Package proto describes the REST APIs of the authority and the sidecar: their routes from http.yaml, and
// the OpenAPI documents that `make generate` writes. The messages and services are in forgeyard/concurrency/v1.
//
// # Guarantees
//
//   - The document of the authority has every route, and its schemas accept what the server writes
//     (TestTheDocumentDescribesEveryRouteAndField; e2e/suites/scenario: TestEveryRouteAnswersAsOpenAPISays).
//   - So has the document of the sidecar (sidecar/internal/localapi: TestEveryLocalRouteRespondsAsOpenAPISays).
package proto
