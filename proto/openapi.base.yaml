# What openapi.json has beside the calls and messages of the .proto files. `make generate` merges both.
openapi: 3.0.3
info:
  title: Forgeyard authority
  version: 0.10.0
  description: |
    The authority grants leases with fencing epochs to CI/CD jobs. With this API, people and tools see who
    holds a scope and who waits for it, reserve and freeze scopes, and end leases by force.

    A scope is named `tenant/kind:name`, for example `acme/environment:prod`. A token sees only the scopes
    that its roles cover. Jobs do not acquire leases here: they ask the sidecar of their machine.

    64-bit numbers, such as epochs, are strings. Durations are seconds with an `s`, such as `"600s"`.
    An answer has every field: one without a value is `""`, `0`, `false`, `[]` or `null`. Newer versions add fields.
servers:
  - url: /
    description: The authority that serves this document.
security:
  - bearer: []
tags:
  - name: Public
    description: Documents that need no token.
paths:
  /openapi.json:
    get:
      operationId: GetOpenAPI
      summary: Returns this document.
      tags: [Public]
      security: []
      responses:
        "200":
          description: The document.
          content:
            application/json:
              schema: {type: object}
        default: {$ref: "#/components/responses/Problem"}
  /v1/fencing-keys:
    get:
      operationId: GetFencingKeys
      summary: Returns the public keys that verify signed fencing tokens.
      description: An authority without `signing.key_file` answers 404.
      tags: [Public]
      security: []
      responses:
        "200":
          description: A JSON Web Key Set (RFC 7517).
          content:
            application/jwk-set+json:
              schema: {$ref: "#/components/schemas/KeySet"}
        default: {$ref: "#/components/responses/Problem"}
components:
  securitySchemes:
    bearer:
      type: http
      scheme: bearer
      description: A token from the configuration of the authority.
  parameters:
    IdempotencyKeyHeader:
      name: Idempotency-Key
      in: header
      description: >-
        Names the command, so that a retry gets the first response and changes nothing. Send either this header
        or `command_id`. A retry gets 409 while the first request runs, and 422 if its content differs.
      schema: {type: string, minLength: 1}
  responses:
    Problem:
      description: The request failed.
      headers:
        Retry-After:
          description: With 429 and 503, the seconds to wait before the next try.
          schema: {type: integer, minimum: 1}
        WWW-Authenticate:
          description: With 401, the scheme `Bearer`.
          schema: {type: string}
        Allow:
          description: With 405, the methods of the path.
          schema: {type: string}
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
  schemas:
    Problem:
      type: object
      description: An error in the form of RFC 9457.
      required: [type, title, status, detail, reason, code, message, details]
      properties:
        type: {type: string, format: uri, description: "Identifies the kind of error. It ends in `reason`, and is not a page."}
        title: {type: string, description: The name of the HTTP status.}
        status: {type: integer, description: The HTTP status.}
        detail: {type: string, description: "What happened and what to do, for people."}
        reason: {type: string, description: "The kind of error in one word, for programs.", example: wrong-epoch}
        code:
          description: The number of the gRPC status code. For an error about the name of a command, the same word as `reason`.
          oneOf: [{type: integer}, {type: string}]
        message: {type: string, description: The same as `detail`.}
        details:
          type: array
          description: If a rule refused a command, the first item has the fields of an `Answer`.
          items:
            type: object
            required: ["@type"]
            properties:
              "@type": {type: string, description: The protobuf type of the item.}
            additionalProperties: true
    KeySet:
      type: object
      description: The public keys of the authority.
      required: [keys]
      properties:
        keys:
          type: array
          description: One item for each key.
          items:
            type: object
            properties:
              kty: {type: string, description: Always `OKP`.}
              crv: {type: string, description: Always `Ed25519`.}
              kid: {type: string, description: The thumbprint of the key (RFC 7638).}
              use: {type: string, description: Always `sig`.}
              x: {type: string, description: The key in base64url.}
