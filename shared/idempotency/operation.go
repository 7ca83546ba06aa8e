package idempotency

import "crypto/sha256"

// operationDomain distinguishes these digests from those of requests.
const operationDomain = "forgeyard-operation-v1"

// SemanticOperationID names the intent of a request: what it says, which its digest
// stands for, done by one operation to one subject of a tenant. The key has no part
// in it: two records with one id are one intent that got two keys. Nothing is
// decided by it; it is shown to users. The package comment defines it for other
// languages.
func SemanticOperationID(n Name, request Digest) Digest {
	h := sha256.New()
	for _, part := range []string{operationDomain, n.Tenant, n.Operation, n.Subject, request.String()} {
		h.Write(netstring(part))
	}
	return Digest(h.Sum(nil))
}
