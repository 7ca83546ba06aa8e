package guard

import (
	"context"
	"fmt"
	"slices"
	"sync"
)

// Marks remembers the highest mark of each key. Load returns the zero Mark for
// a key that was never seen; Store gives all keys the mark, or none, and returns once
// that is as durable as the implementation makes it. Guard calls them for one key from
// one goroutine at a time.
type Marks interface {
	Load(Key) (Mark, error)
	Store([]Key, Mark) error
}

// Guard admits writes in the order of their tokens. Use New.
type Guard struct {
	marks Marks

	mu   sync.Mutex
	busy map[Key]*keyLock
}

// New makes a guard over marks.
func New(m Marks) *Guard { return &Guard{marks: m, busy: map[Key]*keyLock{}} }

// Do is DoAll under one key.
func (g *Guard) Do(ctx context.Context, k Key, offered Mark, write func() error) error {
	return g.DoAll(ctx, []Key{k}, offered, write)
}

// DoAll runs write between Hold and the call of its leave function. It fails like Hold, and write
// was not called then, or with write's own error.
func (g *Guard) DoAll(ctx context.Context, keys []Key, offered Mark, write func() error) error {
	_, leave, err := g.Hold(ctx, keys, offered)
	if err != nil {
		return err
	}
	defer leave()
	return write()
}

// Hold compares the offered mark under each key, the slots of one lease, and
// stores it where it is higher. Nobody else is admitted under any of them until
// leave was called, once. held is ctx for the write; it ends with ErrOvertaken as its
// cause when a newer holder has to wait for it. Hold fails with *StaleError,
// *ConflictError, ErrNoToken without a key, an error of the marks, or ctx's error while
// it waits.
func (g *Guard) Hold(ctx context.Context, keys []Key, offered Mark) (held context.Context, leave func(), err error) {
	if len(keys) == 0 {
		return nil, nil, ErrNoToken
	}
	held, end := context.WithCancelCause(ctx)
	w := &writer{epoch: offered.Epoch, overtaken: func() { end(ErrOvertaken) }}
	keys = slices.Clone(keys)
	slices.SortFunc(keys, Key.compare) // one order for all: two leases never wait for each other
	keys = slices.Compact(keys)
	var taken []func()
	leave = func() {
		for _, unlock := range slices.Backward(taken) {
			unlock()
		}
		end(nil)
	}
	for _, k := range keys {
		unlock, err := g.lockKey(ctx, k, w)
		if err != nil {
			leave()
			return nil, nil, err
		}
		taken = append(taken, unlock)
	}
	if err := g.checkAndRaiseMarks(keys, offered); err != nil {
		leave()
		return nil, nil, err
	}
	return held, leave, nil
}

// checkAndRaiseMarks checks every key before it stores anything.
func (g *Guard) checkAndRaiseMarks(keys []Key, offered Mark) error {
	var higher []Key
	for _, k := range keys {
		seen, err := g.marks.Load(k)
		if err != nil {
			return fmt.Errorf("load mark of %s: %w", k, err)
		}
		up, err := Judge(k, seen, offered)
		if err != nil {
			return err
		}
		if up {
			higher = append(higher, k)
		}
	}
	if len(higher) == 0 {
		return nil
	}
	if err := g.marks.Store(higher, offered); err != nil {
		return fmt.Errorf("store mark of %s: %w", higher[0], err)
	}
	return nil
}

// Memory keeps marks in the process. It is safe for concurrent use.
type Memory struct {
	mu    sync.Mutex
	marks map[Key]Mark
}

var _ Marks = (*Memory)(nil)

func NewMemory() *Memory { return &Memory{marks: map[Key]Mark{}} }

func (m *Memory) Load(k Key) (Mark, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.marks[k], nil
}

func (m *Memory) Store(keys []Key, mark Mark) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, k := range keys {
		m.marks[k] = mark
	}
	return nil
}
