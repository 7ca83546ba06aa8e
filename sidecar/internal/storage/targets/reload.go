package targets

import (
	"encoding/json"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/process/resethook"
)

// Lease is a live lease with the configuration that it keeps.
type Lease struct {
	ID     string
	Scope  scope.Scope
	Config *Config
}

// Reload returns f for a new configuration. No provider changes for a live lease before the next start.
func (f Former) Reload(config Config, leases []Lease) Former {
	next := Former{changedProviders: f.changedProviders, hooks: map[scope.Scope][]formerHook{}}
	next.stored = storedTargets{Last: config, Leases: map[string]leaseTargets{}}
	for _, l := range leases {
		granted := l.Config.targetsOf(l.Scope).overriddenBy(f.stored.Leases[l.ID])
		next.stored.Leases[l.ID] = granted
		if granted.Hook != nil {
			hook := resethook.Hook{Command: granted.Hook.Command, Timeout: granted.Hook.Timeout}
			next.hooks[l.Scope] = append(next.hooks[l.Scope], formerHook{lease: l.ID, hook: hook})
		}
	}
	return next
}

// Store writes into dir what the next start must read.
func (f Former) Store(dir string, log *zap.Logger) {
	text, _ := json.Marshal(f.stored) // texts and numbers always encode
	storeTargets(filepath.Join(dir, targetsFile), text, log)
}
