package device

import "github.com/forgeyard/concurrency/shared/scope"

const queueName = "@any"

// Queue returns the scope in whose queue the requests of a tenant for any device wait. They never
// hold it. It fails with *scope.InvalidError.
func Queue(tenant string) (scope.Scope, error) { return scope.New(tenant, scope.Device, queueName) }

// IsQueue reports whether s is the Queue of its tenant.
func IsQueue(s scope.Scope) bool { return s.Kind() == scope.Device && s.Name() == queueName }
