package sidecar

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

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/atomicfile"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/process/resethook"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// This file keeps a restart with another configuration from changing what a live lease stands for. The
// lease keeps its reset hook, and cannot use a provider whose URL has changed.

// targetsFile is in the data directory. Only a start writes it, so a grant costs nothing more.
const targetsFile = "targets.json"

// storedTargets is the content of targetsFile.
type storedTargets struct {
	Last   targetConfig            `json:"last"`             // of the last start
	Leases map[string]leaseTargets `json:"leases,omitempty"` // those for which Last is not true, by id
}

// targetConfig is the part of a configuration that says what a scope leads to.
type targetConfig struct {
	Providers []providerTarget `json:"providers,omitempty"`
	Hooks     []CleaningConfig `json:"hooks,omitempty"`
}

type providerTarget struct {
	Name   string   `json:"name"`
	Scopes []string `json:"scopes,omitempty"`
	Digest string   `json:"digest"` // of the URL, which may contain a secret
}

// leaseTargets is what the scope of one lease leads to.
type leaseTargets struct {
	Digests map[string]string `json:"digests,omitempty"` // by provider
	Hook    *CleaningConfig   `json:"hook,omitempty"`
}

func (c Config) targetConfig() targetConfig {
	out := targetConfig{Hooks: c.Cleaning}
	for _, p := range c.Providers {
		if strings.HasPrefix(p.URL, "connect://") { // the caller names the host
			continue
		}
		digest := sha256.Sum256([]byte(strings.TrimSuffix(p.URL, "/")))
		out.Providers = append(out.Providers, providerTarget{Name: p.Name, Scopes: p.Scopes, Digest: fmt.Sprintf("%x", digest[:16])})
	}
	return out
}

func (c targetConfig) targetsOf(s scope.Scope) leaseTargets {
	out := leaseTargets{Digests: map[string]string{}}
	for _, p := range c.Providers {
		if patterns, err := parseScopePatterns(p.Scopes); err == nil && patterns.Admit(s) {
			out.Digests[p.Name] = p.Digest
		}
	}
	for _, hook := range c.Hooks {
		if pattern, err := scope.ParsePattern(hook.Match); err == nil && pattern.Matches(s) {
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

// formerTargets is where the leases of former processes differ from the configuration. It never changes.
type formerTargets struct {
	changedProviders map[string][]string // by lease
	hooks            map[scope.Scope][]formerHook
}

type formerHook struct {
	lease string
	hook  resethook.Hook
}

// compareTargets returns the differences for the stored holds, and what the next start must read.
func compareTargets(stored storedTargets, config targetConfig, holds []node.HoldRecord) (formerTargets, storedTargets) {
	former := formerTargets{changedProviders: map[string][]string{}, hooks: map[scope.Scope][]formerHook{}}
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
	return former, next
}

// checkProvider rejects a provider whose URL has changed since the grant of a lease.
func (f formerTargets) checkProvider(t ownership.Term, provider string) error {
	if !slices.Contains(f.changedProviders[t.Lease], provider) {
		return nil
	}
	return fmt.Errorf("provider %q: its url has changed since %s was granted, so this lease cannot use it; acquire the scope again, or restart the sidecar with the former url", provider, t.Scope)
}

// findFormerHook returns the hook of a scope that is still held under a lease of a former configuration.
func (s *Sidecar) findFormerHook(of scope.Scope) (resethook.Hook, bool) {
	for _, former := range s.former.hooks[of] {
		isRestoring := s.keeper == nil // the gate has no holds yet
		if isRestoring || s.isLeaseHeld(former.lease) {
			return former.hook, true
		}
	}
	return resethook.Hook{}, false
}

func (s *Sidecar) isLeaseHeld(id string) bool {
	for _, e := range s.gate.View().Holds {
		if e.Term.Lease == id {
			return true
		}
	}
	return false
}

// loadFormerTargets compares the configuration with that of the stored leases, and stores it for the next start.
func (s *Sidecar) loadFormerTargets() (formerTargets, error) {
	left, err := s.cache.Load()
	if err != nil {
		return formerTargets{}, fmt.Errorf("restore holds: %w", err)
	}
	path := filepath.Join(s.cfg.DataDir, targetsFile)
	var stored storedTargets
	before, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(before, &stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Error("the former providers and reset hooks are unknown, so live leases get the present ones", zap.String("file", path), zap.Error(err))
		stored = storedTargets{}
	}
	former, next := compareTargets(stored, s.cfg.targetConfig(), left.Holds)
	for _, h := range left.Holds {
		if _, differs := next.Leases[h.Lease]; differs && !h.Shares {
			s.log.Warn("the configuration has changed under a live lease: it keeps its reset hook, and cannot use the changed providers",
				zap.Stringer("scope", h.Scope), zap.String("node", s.cfg.Node), zap.Strings("providers", former.changedProviders[h.Lease]))
		}
	}
	if after, _ := json.Marshal(next); !bytes.Equal(before, after) { // texts and numbers always encode
		s.storeTargets(path, after)
	}
	return former, nil
}

// storeTargets does not fail, because a sidecar serves also with a full disk. It then removes the outdated
// file, which would give the leases of this process the hooks of a former one.
func (s *Sidecar) storeTargets(path string, text []byte) {
	if err := atomicfile.Write(path, text, 0o600); err != nil {
		s.log.Error("the providers and reset hooks are not stored, so the next start cannot notice a change of them",
			zap.String("file", path), zap.Error(errors.Join(err, os.RemoveAll(path))))
	}
}
