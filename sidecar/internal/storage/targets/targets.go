package targets

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/process/resethook"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// targetsFile is in the data directory.
const targetsFile = "targets.json"

// storedTargets is the content of targetsFile.
type storedTargets struct {
	Last   Config                  `json:"last"`             // of the last start or reload
	Leases map[string]leaseTargets `json:"leases,omitempty"` // those for which Last is not true, by id
}

// Config is the part of a configuration that says what a scope leads to.
type Config struct {
	Providers []providerTarget `json:"providers,omitempty"`
	Hooks     []Hook           `json:"hooks,omitempty"`
}

// Hook is a reset hook as it is configured. The names of its fields are stored.
type Hook struct {
	Match   string
	Command []string
	Timeout time.Duration
	Every   time.Duration
}

type providerTarget struct {
	Name   string   `json:"name"`
	Scopes []string `json:"scopes,omitempty"`
	Digest string   `json:"digest"` // of the URL, which may contain a secret
}

// isOpenTo reports whether a lease on s may use the provider. Without patterns, every lease may.
func (p providerTarget) isOpenTo(s scope.Scope) bool {
	return len(p.Scopes) == 0 || slices.ContainsFunc(p.Scopes, func(text string) bool { return matches(text, s) })
}

func matches(text string, s scope.Scope) bool {
	pattern, err := scope.ParsePattern(text)
	return err == nil && pattern.Matches(s)
}

// leaseTargets is what the scope of one lease leads to.
type leaseTargets struct {
	Digests map[string]string `json:"digests,omitempty"` // by provider
	Hook    *Hook             `json:"hook,omitempty"`
}

// AddProvider adds a provider with its patterns of scopes, unless its callers name the host.
func (c *Config) AddProvider(name, url string, scopes []string) {
	if strings.HasPrefix(url, "connect://") {
		return
	}
	digest := sha256.Sum256([]byte(strings.TrimSuffix(url, "/")))
	c.Providers = append(c.Providers, providerTarget{Name: name, Scopes: scopes, Digest: fmt.Sprintf("%x", digest[:16])})
}

func (c Config) targetsOf(s scope.Scope) leaseTargets {
	out := leaseTargets{Digests: map[string]string{}}
	for _, p := range c.Providers {
		if p.isOpenTo(s) {
			out.Digests[p.Name] = p.Digest
		}
	}
	for _, hook := range c.Hooks {
		if matches(hook.Match, s) {
			out.Hook = &hook
			break
		}
	}
	return out
}

// overriddenBy returns t with the targets that the lease had earlier. The first one under each name counts.
func (t leaseTargets) overriddenBy(earlier leaseTargets) leaseTargets {
	t.Digests = maps.Clone(t.Digests)
	maps.Copy(t.Digests, earlier.Digests)
	if earlier.Hook != nil {
		t.Hook = earlier.Hook
	}
	return t
}

// hasOtherHookThan reports whether t has a hook whose command the present targets lack.
func (t leaseTargets) hasOtherHookThan(present leaseTargets) bool {
	return t.Hook != nil && (present.Hook == nil || !slices.Equal(t.Hook.Command, present.Hook.Command))
}

// listChangedProviders returns those that have another URL in the present targets, or are gone.
func (t leaseTargets) listChangedProviders(present leaseTargets) []string {
	names := slices.Sorted(maps.Keys(t.Digests))
	return slices.DeleteFunc(names, func(name string) bool { return t.Digests[name] == present.Digests[name] })
}

// Former is where live leases differ from the configuration. It never changes.
type Former struct {
	changedProviders map[string][]string // by lease
	hooks            map[scope.Scope][]formerHook
	stored           storedTargets // for the next start
}

type formerHook struct {
	lease string
	hook  resethook.Hook
}

// compareTargets returns the differences for the stored holds, and what the next start must read.
func compareTargets(stored storedTargets, config Config, holds []node.HoldRecord) (Former, storedTargets) {
	former := Former{changedProviders: map[string][]string{}, hooks: map[scope.Scope][]formerHook{}}
	next := storedTargets{Last: config, Leases: map[string]leaseTargets{}}
	for _, h := range holds {
		granted := stored.Last.targetsOf(h.Scope).overriddenBy(stored.Leases[h.Lease])
		present := config.targetsOf(h.Scope)
		if changed := granted.listChangedProviders(present); len(changed) > 0 {
			former.changedProviders[h.Lease] = changed
			next.Leases[h.Lease] = granted
		}
		if granted.hasOtherHookThan(present) {
			hook := resethook.Hook{Command: granted.Hook.Command, Timeout: granted.Hook.Timeout}
			former.hooks[h.Scope] = append(former.hooks[h.Scope], formerHook{lease: h.Lease, hook: hook})
			next.Leases[h.Lease] = granted
		}
	}
	former.stored = next
	return former, next
}

// CheckProvider rejects a provider whose URL has changed since the grant of a lease.
func (f Former) CheckProvider(t ownership.Term, provider string) error {
	if !slices.Contains(f.changedProviders[t.Lease], provider) {
		return nil
	}
	return fmt.Errorf("provider %q: its url has changed since %s was granted, so this lease cannot use it; acquire the scope again, or restart the sidecar with the former url", provider, t.Scope)
}

// FindHook returns the former hook of a scope, if isHeld reports true for the lease that has it.
func (f Former) FindHook(of scope.Scope, isHeld func(lease string) bool) (resethook.Hook, bool) {
	for _, former := range f.hooks[of] {
		if isHeld(former.lease) {
			return former.hook, true
		}
	}
	return resethook.Hook{}, false
}

// Load compares the configuration with that of the stored holds, and stores it in dir for the next start.
func Load(dir string, config Config, holds []node.HoldRecord, log *zap.Logger) Former {
	path := filepath.Join(dir, targetsFile)
	var stored storedTargets
	before, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(before, &stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Error("the former providers and reset hooks are unknown, so live leases get the present ones", zap.String("file", path), zap.Error(err))
		stored = storedTargets{}
	}
	former, next := compareTargets(stored, config, holds)
	for _, h := range holds {
		if _, differs := next.Leases[h.Lease]; differs && !h.Shares {
			log.Warn("the configuration has changed under a live lease: it keeps its reset hook, and cannot use the changed providers",
				zap.Stringer("scope", h.Scope), zap.Strings("providers", former.changedProviders[h.Lease]))
		}
	}
	if after, _ := json.Marshal(next); !bytes.Equal(before, after) { // texts and numbers always encode
		storeTargets(path, after, log)
	}
	return former
}

// storeTargets does not fail, because a sidecar serves also with a full disk. It then removes the outdated
// file, which would give the leases of this process the hooks of a former one.
func storeTargets(path string, text []byte, log *zap.Logger) {
	if err := atomicfile.Write(path, text, 0o600); err != nil {
		log.Error("the providers and reset hooks are not stored, so the next start cannot notice a change of them",
			zap.String("file", path), zap.Error(errors.Join(err, os.RemoveAll(path))))
	}
}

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
