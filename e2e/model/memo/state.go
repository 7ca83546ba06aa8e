package memo

// Program is a pointer to a deterministic state machine. It must not change an input, an output or a
// view afterwards.
type Program[In comparable, Out, View any] interface {
	Apply(In) Out
	View() View
}

// State is one state of a Program. Equal states are the same pointer.
type State[In comparable, Out, View any] struct {
	View View

	graph *graph[In, Out, View]
	image image
	edges []edge[In, Out, View]
}

type edge[In comparable, Out, View any] struct {
	in  In
	out Out
	to  *State[In, Out, View]
}

// graph is all known states of a program.
type graph[In comparable, Out, View any] struct {
	program Program[In, Out, View]
	reader  *reader
	states  map[uint64]*State[In, Out, View]
}

// Start returns the present state of p. From now on, only its states may use p.
func Start[In comparable, Out, View any](p Program[In, Out, View]) *State[In, Out, View] {
	g := &graph[In, Out, View]{program: p, reader: newReader(), states: map[uint64]*State[In, Out, View]{}}
	return g.currentState(image{})
}

// Apply returns the state that follows an input, and the output. Only the first call runs the program.
func (s *State[In, Out, View]) Apply(in In) (*State[In, Out, View], Out) {
	for i := range s.edges {
		if e := &s.edges[i]; e.in == in {
			return e.to, e.out
		}
	}
	s.image.restore()
	out := s.graph.program.Apply(in)
	to := s.graph.currentState(s.image)
	s.edges = append(s.edges, edge[In, Out, View]{in, out, to})
	return to, out
}

// Known counts the states that the program has reached so far.
func (s *State[In, Out, View]) Known() int { return len(s.graph.states) }

func (g *graph[In, Out, View]) currentState(earlier image) *State[In, Out, View] {
	key := g.reader.fingerprint(g.program)
	if g.states[key] == nil {
		g.states[key] = &State[In, Out, View]{graph: g, image: imageOf(g.reader, earlier), View: g.program.View()}
	}
	return g.states[key]
}

// Interner returns a function that gives one pointer for all values with the same contents.
func Interner[T any]() func(T) *T {
	r, known := newReader(), map[uint64]*T{}
	return func(v T) *T {
		key := r.fingerprint(&v)
		if known[key] == nil {
			known[key] = &v
		}
		return known[key]
	}
}
