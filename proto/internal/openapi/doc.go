// Command openapi is the last step of `make generate`. It converts the output of
// protoc-gen-openapiv2 to OpenAPI 3, keeps the routes of one API, and adds its base document,
// such as proto/openapi.base.yaml.
//
//	openapi authority|local SWAGGER BASE OUTPUT
//
// The gateway's own generator for OpenAPI 3 is not used: it is in alpha, and cannot read http.yaml.
//
// Guarantees: it writes only a valid document, and the same one for the same input.
package main
