# What local.openapi.json has beside the calls and messages of the .proto files. `make generate` merges both.
openapi: 3.0.3
info:
  title: Forgeyard sidecar
  version: 0.10.0
  description: |
    Jobs and controllers acquire and release scopes with this API. The sidecar of their machine serves it on
    a unix socket, and identifies the caller by the credentials of the connection.

    A scope is named `tenant/kind:name`, for example `acme/environment:prod`. A holder has to stop its work at
    the hard deadline of the last event by its own `CLOCK_BOOTTIME`, also if the sidecar says nothing more.

    64-bit numbers, such as epochs, are strings. Durations are seconds with an `s`, such as `"600s"`.
    A response leaves empty fields out. Newer versions add fields.
servers:
  - url: http://sidecar
    description: Connect to the unix socket of the sidecar. The host name is not used.
tags:
  - name: Documents
    description: The description of this API.
paths:
  /openapi.json:
    get:
      operationId: GetOpenAPI
      summary: Returns this document.
      tags: [Documents]
      responses:
        "200":
          description: The document.
          content:
            application/json:
              schema: {type: object}
components:
  responses:
    Problem:
      description: The request failed.
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Problem"}
  schemas:
    Problem:
      type: object
      description: An error in the form of `google.rpc.Status`.
      required: [code, message]
      properties:
        code: {type: integer, description: The number of the gRPC status code.}
        message: {type: string, description: "What happened and what to do, for users."}
        details:
          type: array
          description: If a request was refused, the first item has the fields of a `HoldEvent`, with `reason`.
          items:
            type: object
            required: ["@type"]
            properties:
              "@type": {type: string, description: The protobuf type of the item.}
            additionalProperties: true
