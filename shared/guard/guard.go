package guard

import (
	"cmp"
	"context"
	"fmt"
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
// stores it where it is higher. No other Hold is admitted under any of them until
// leave was called, once. held is ctx for the write; it ends with ErrOvertaken as its
// cause when a newer holder has to wait for it. Hold fails with *StaleError,
// *ConflictError, ErrNoToken without a key, an error of the marks, or ctx's error while
// it waits.
func (g *Guard) Hold(ctx context.Context, keys []Key, offered Mark) (held context.Context, leave func(), err error) {
	return g.HoldTokens(ctx, []Token{{Keys: keys, Mark: offered}})
}

// HoldTokens is Hold for a write that counts for several leases. One stale token refuses the write,
// and then none is stored.
//
// Writes with the same first token run one at a time. Other writes share a key if they have the same mark for it.
// A newer mark waits for all older writes. It cancels each of them, unless tokens has that write's first token.
func (g *Guard) HoldTokens(ctx context.Context, tokens []Token) (held context.Context, leave func(), err error) {
	offered, err := indexMarks(tokens)
	if err != nil {
		return nil, nil, err
	}
	w := newWriter(tokens[0], offered)
	held, leave, err = g.lockKeys(ctx, w)
	if err != nil {
		return nil, nil, err
	}
	if err := g.checkAndRaiseMarks(w); err != nil {
		leave()
		return nil, nil, err
	}
	return held, leave, nil
}

// indexMarks fails like Judge if a key has two different marks, because only one of them can be valid.
func indexMarks(tokens []Token) (map[Key]Mark, error) {
	marks := map[Key]Mark{}
	for _, t := range tokens {
		for _, k := range t.Keys {
			if other, isListed := marks[k]; isListed && other != t.Mark {
				_, ofThis := Judge(k, other, t.Mark)
				_, ofOther := Judge(k, t.Mark, other)
				return nil, cmp.Or(ofThis, ofOther)
			}
			marks[k] = t.Mark
		}
	}
	if len(marks) == 0 {
		return nil, ErrNoToken
	}
	return marks, nil
}

// checkAndRaiseMarks checks every key before it stores anything. If it can store only some marks, those stay:
// they refuse only holders that are stale anyway.
func (g *Guard) checkAndRaiseMarks(w *writer) error {
	for _, l := range w.locks { // All writes lock in the order of the keys, so they cannot deadlock.
		l.markMu.Lock()
		defer l.markMu.Unlock()
	}
	higher := map[Mark][]Key{}
	for _, k := range w.keys {
		seen, err := g.marks.Load(k)
		if err != nil {
			return fmt.Errorf("load mark of %s: %w", k, err)
		}
		m := w.marks[k]
		isHigher, err := Judge(k, seen, m)
		if err != nil {
			return err
		}
		if isHigher {
			higher[m] = append(higher[m], k)
		}
	}
	for m, raised := range higher {
		if err := g.marks.Store(raised, m); err != nil {
			return fmt.Errorf("store mark of %s: %w", raised[0], err)
		}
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
