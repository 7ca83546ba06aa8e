package jenkins

import (
	"cmp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/yamltree"
)

// resource is a declared resource.
type resource struct {
	at     plan.Position
	name   string
	labels []string
}

// pool is the resources with one label that are not reserved.
type pool struct {
	at     plan.Position
	size   int
	locked bool // a Jenkinsfile names it
}

// pools holds what configuration as code declares, and what the Jenkinsfiles lock of it.
type pools struct {
	resources        []resource
	labels           []string
	byLabel          map[string]*pool
	byName           map[string]plan.Position // the locks of single resources
	inferredCapacity map[string]int           // the largest quantity of each label that is not declared
	locksOfAll       map[labelAt]bool         // the locks of such labels that ask for all resources
}

// labelAt is a label in one lock.
type labelAt struct {
	label string
	at    plan.Position
}

func newPools() *pools {
	return &pools{byLabel: map[string]*pool{}, byName: map[string]plan.Position{}, inferredCapacity: map[string]int{}, locksOfAll: map[labelAt]bool{}}
}

// readDeclaredResources reads a file of configuration as code.
func (s *pools) readDeclaredResources(p *plan.Plan, f plan.File) error {
	docs, err := yamltree.Parse(f)
	if err != nil {
		return err
	}
	var declared []*yamltree.Node
	for _, doc := range docs {
		declared = append(declared, doc.Get("unclassified", "lockableResourcesManager", "declaredResources").List()...)
	}
	if len(declared) == 0 {
		p.Notef(plan.Position{File: f.Name, Line: 1}, "not converted: the file has no unclassified.lockableResourcesManager.declaredResources")
	}
	for _, n := range declared {
		if reserved := n.Get("reservedBy"); reserved.Text() != "" {
			p.Notef(reserved.At, "the resource is reserved, so no label counts it; to keep jobs from locking it by name, use `forgeyard freeze`")
			continue
		}
		if properties := n.Get("properties"); properties.Exists() {
			p.Notef(properties.At, "not converted: the properties of the resource")
		}
		labels := strings.Fields(strings.Join(cmp.Or(n.Get("labels"), n.Get("labelsAsList")).Texts(), " "))
		slices.Sort(labels)
		s.addResource(resource{at: n.At, name: strings.TrimSpace(n.Get("name").Text()), labels: slices.Compact(labels)})
	}
	return nil
}

func (s *pools) addResource(r resource) {
	s.resources = append(s.resources, r)
	for _, label := range r.labels {
		if s.byLabel[label] == nil {
			s.labels, s.byLabel[label] = append(s.labels, label), &pool{at: r.at}
		}
		s.byLabel[label].size++
	}
}

func (s *pools) recordLockByName(v plan.Value, at plan.Position) {
	if v.IsLiteral() {
		s.byName[v.Pieces[0]] = at
	}
}

// setCapacityAndUnits sets the capacity and the units for a lock of a label. A quantity of 0 asks
// for all resources.
func (s *pools) setCapacityAndUnits(p *plan.Plan, w *plan.Want, quantity int) {
	v := w.Parts[0]
	known := s.byLabel[v.Pieces[0]]
	w.Capacity = max(quantity, 1)
	switch {
	case !v.IsLiteral() && quantity == 0:
		p.Notef(w.At, "the label is only known in a build, so the lock takes one of its resources and not all")
	case !v.IsLiteral():
		p.Notef(w.At, "the label is only known in a build; unless configuration as code declares it, a capacity of %d is assumed", w.Capacity)
	case known == nil:
		s.inferredCapacity[v.Pieces[0]] = max(s.inferredCapacity[v.Pieces[0]], w.Capacity)
		if quantity == 0 {
			s.locksOfAll[labelAt{v.Pieces[0], w.At}] = true
		}
	default:
		known.locked, w.Capacity = true, known.size
		if quantity > known.size {
			p.Notef(w.At, "the lock asks for %d resources, and the label has %d; the request is refused", quantity, known.size)
		}
	}
	w.Units = cmp.Or(quantity, w.Capacity)
}

// inferLabelCapacity gives a label that is not declared the capacity that its largest lock needs.
func (s *pools) inferLabelCapacity(p *plan.Plan, w *plan.Want) {
	label := w.Parts[0].Pieces[0]
	if w.Type != "label" || !w.Parts[0].IsLiteral() || s.inferredCapacity[label] == 0 {
		return
	}
	w.Capacity = s.inferredCapacity[label]
	if s.locksOfAll[labelAt{label, w.At}] {
		w.Units = w.Capacity
	}
	p.Notef(w.At, "none of the files declares the label, so a capacity of %d is assumed; add the file of configuration as code to the arguments", w.Capacity)
}

// addPoolsToPlan adds a rule for each label, and a note for each resource that maps to two scopes.
func (s *pools) addPoolsToPlan(p *plan.Plan) error {
	for _, j := range p.Jobs {
		for _, l := range j.Locks {
			for i := range l.Wants {
				s.inferLabelCapacity(p, &l.Wants[i])
			}
		}
	}
	for _, label := range s.labels {
		of := s.byLabel[label]
		if of.size > policy.MaxCapacity {
			return of.at.Errorf("the label %.60q has %d resources, must have at most %d", label, of.size, policy.MaxCapacity)
		}
		p.Pools = append(p.Pools, plan.Want{
			Type:     "label",
			Parts:    []plan.Value{plan.Literal(label)},
			At:       of.at,
			Setting:  "resources with the label",
			Capacity: of.size,
		})
	}
	for _, r := range s.resources {
		locked := slices.DeleteFunc(r.labels, func(label string) bool { return !s.byLabel[label].locked })
		if at, byName := s.byName[r.name]; byName && len(locked) > 0 {
			p.Notef(at, "the resource %.60q is also locked by the label %.60q; these are two scopes, which do not exclude each other", r.name, locked[0])
		}
		if len(locked) > 1 {
			p.Notef(r.at, "the resource %.60q is locked by the labels %.60q and %.60q; these are two scopes, which do not exclude each other", r.name, locked[0], locked[1])
		}
	}
	return nil
}
