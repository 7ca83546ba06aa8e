// Package proto describes the REST API of the authority: its routes from http.yaml, and the OpenAPI
// document that `make generate` writes. The messages and services are in forgeyard/concurrency/v1.
//
// # Guarantees
//
//   - The document has every route, and its schemas accept what the server writes
//     (TestTheDocumentDescribesEveryRouteAndField; e2e/suites/scenario: TestEveryRouteAnswersAsOpenAPISays).
package proto
