package localapi

import (
	"context"
	"runtime"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// oneBinding is a keeper with one hold.
type oneBinding struct {
	Keeper
	mu      sync.Mutex
	binding node.Binding
}

func (k *oneBinding) Held(context.Context, ownership.Key) (node.Held, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return node.Held{Binding: k.binding}, nil
}

func (k *oneBinding) Reattach(_ context.Context, _ ownership.Key, _ uint32, b node.Binding) error {
	runtime.Gosched()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.binding = b
	return nil
}

func TestChangeBinding_LosesNoChange(t *testing.T) {
	t.Parallel()
	const calls = 100
	k, key := &oneBinding{}, ownership.NewKey()
	s := &Server{cfg: Config{Keeper: k}}
	var running sync.WaitGroup
	for range calls {
		running.Go(func() {
			assert.NoError(t, s.changeBinding(t.Context(), key, 0, func(b node.Binding) (node.Binding, error) {
				b.Work += "x"
				return b, nil
			}))
		})
	}
	running.Wait()
	require.Len(t, k.binding.Work, calls)
}
