package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/shared/transport/lookup"
	"github.com/forgeyard/concurrency/sidecar/client/operator"
)

// SiteAddress is where a command reaches one site.
type SiteAddress struct {
	Name string // under sites in the operator's file; empty: the file does not name it
	At   string // the address of its authority, or the socket of its sidecar
	operator.Site
}

// String names the place for users.
func (p SiteAddress) String() string {
	if p.Name == "" {
		return "the site at " + p.At
	}
	return fmt.Sprintf("site %s at %s", p.Name, p.At)
}

// ownerCheck returns nil if the site of a place can do what a command asks for. It changes nothing
// there. Its error is a gRPC status, or says why a site that responds is not the owner.
type ownerCheck func(context.Context, SiteAddress) error

// OwnerCheckTimeout is above the time that a sidecar gives its authority.
const OwnerCheckTimeout = 3 * time.Second

// ErrNoResponse says that a sidecar or an authority has let a check time out.
var ErrNoResponse = fmt.Errorf("no response within %s", OwnerCheckTimeout)

// Route chooses the site for one command, of a job or of an operator. The command leaves its site in
// two cases: a refusal names the owner, or the site is down and another one says that it is the
// owner. A Route is not safe for concurrent use.
type Route struct {
	file    string // of the operator; empty: the command stays where it is
	locate  func(operator.Site) (string, error)
	check   ownerCheck
	current string            // Place.At
	visited []string          // where the command itself was sent
	results map[string]string // of the last check of each place
}

func (a *App) newRoute(first string, locate func(operator.Site) (string, error), check ownerCheck) *Route {
	r := &Route{locate: locate, check: check, current: first, visited: []string{first}, results: map[string]string{}}
	if !a.noRedirect {
		r.file = a.operatorConfigPath()
	}
	return r
}

// findSiteAddress returns the place of a site of the operator's file.
func (r *Route) findSiteAddress(name string) (p SiteAddress, err error) {
	if r.file == "" || name == "" {
		return p, operator.ErrUnknownSite
	}
	if p.Site, err = operator.FindSite(r.file, name); err == nil {
		p.Name = name
		p.At, err = r.locate(p.Site)
	}
	return p, err
}

// listSiteAddresses returns the current place, and the others of the operator's file. It notes the sites
// that cannot be asked.
func (r *Route) listSiteAddresses() (current SiteAddress, others []SiteAddress) {
	current = SiteAddress{At: r.current}
	if r.file == "" {
		return current, nil
	}
	for _, name := range operator.SiteNames(r.file) {
		switch p, err := r.findSiteAddress(name); {
		case err != nil:
			r.results[name] = err.Error()
		case p.At == r.current:
			current = p
		case !slices.ContainsFunc(others, func(o SiteAddress) bool { return o.At == p.At }):
			others = append(others, p)
		}
	}
	return current, others
}

// Current returns the place at which the command is.
func (r *Route) Current() SiteAddress {
	current, _ := r.listSiteAddresses()
	return current
}

// Others returns the places of the operator's file, except the current one.
func (r *Route) Others() []SiteAddress {
	_, others := r.listSiteAddresses()
	return others
}

// HasVisited reports whether the command was sent to a place before.
func (r *Route) HasVisited(p SiteAddress) bool { return slices.Contains(r.visited, p.At) }

// MoveTo makes a place the current one.
func (r *Route) MoveTo(p SiteAddress) {
	r.current = p.At
	if !r.HasVisited(p) {
		r.visited = append(r.visited, p.At)
	}
}

// Redirect returns the place of the site that a refusal names. Only the name is taken from the
// refusal. With revisit, it may be one that was asked already. say gets the reason why a site of the
// operator's file is not followed.
func (r *Route) Redirect(name, refusal string, revisit bool, say func(string, ...any)) (SiteAddress, bool) {
	r.results[r.current] = refusal
	p, err := r.findSiteAddress(name)
	if err == nil && (p.At == r.current || r.HasVisited(p) && !revisit) {
		err = fmt.Errorf("%s was asked already", p.At)
	}
	if err != nil && !errors.Is(err, operator.ErrUnknownSite) {
		say("not following to site %s: %v", name, err)
	}
	return p, err == nil
}

// checkSiteAddress runs the check with its timeout.
func (r *Route) checkSiteAddress(ctx context.Context, p SiteAddress) error {
	ctx, cancel := lookup.WithTimeout(ctx, OwnerCheckTimeout)
	defer cancel()
	err := r.check(ctx, p)
	if status.Code(err) == codes.DeadlineExceeded {
		return ErrNoResponse
	}
	return err
}

// checkAvailable returns why the site of a place is down, or nil if it responds, even with a refusal.
func (r *Route) checkAvailable(ctx context.Context, p SiteAddress) error {
	err := r.checkSiteAddress(ctx, p)
	s, isStatus := status.FromError(err)
	if errors.Is(err, ErrNoResponse) || isStatus && slices.Contains([]codes.Code{codes.Unavailable, codes.Internal, codes.Unknown}, s.Code()) {
		r.results[p.At] = s.Message()
		return err
	}
	delete(r.results, p.At)
	return nil
}

// CheckCurrent returns why the current site is down, or nil.
func (r *Route) CheckCurrent(ctx context.Context) error { return r.checkAvailable(ctx, r.Current()) }

// FindOwner asks all other sites at once, and returns the first one that says that it is the owner.
// Call it only while the current site is down: of two sites that both claim a scope, the other one
// may be the one that is wrong.
func (r *Route) FindOwner(ctx context.Context) (SiteAddress, bool) {
	others := r.Others()
	errs := make([]error, len(others))
	var checks sync.WaitGroup
	for i, p := range others {
		checks.Go(func() { errs[i] = r.checkSiteAddress(ctx, p) })
	}
	checks.Wait()
	if ctx.Err() != nil {
		return SiteAddress{}, false
	}
	for i, p := range others {
		r.results[p.At] = status.Convert(errs[i]).Message()
	}
	if owner := slices.Index(errs, nil); owner >= 0 {
		return others[owner], true
	}
	return SiteAddress{}, false
}

// DescribeOutage says why the current site was left.
func (r *Route) DescribeOutage() string {
	text := r.Current().String() + " is unavailable"
	if why := r.results[r.current]; why != "" {
		text += " (" + why + ")"
	}
	return text
}

// DescribeTried names every site that was asked, for the end of an error message. It is empty if only
// the current one was.
func (r *Route) DescribeTried() string {
	if r.file == "" {
		return ""
	}
	current, others := r.listSiteAddresses()
	for _, at := range r.visited {
		if at != current.At && !slices.ContainsFunc(others, func(p SiteAddress) bool { return p.At == at }) {
			others = append(others, SiteAddress{At: at})
		}
	}
	var parts []string
	for _, p := range others {
		if result := r.results[p.At]; result != "" {
			parts = append(parts, fmt.Sprintf("%s (%s)", p, result))
		}
	}
	for _, name := range operator.SiteNames(r.file) {
		if result := r.results[name]; result != "" {
			parts = append(parts, fmt.Sprintf("site %s (%s)", name, result))
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return fmt.Sprintf(". That was %s. Also tried: %s", current, strings.Join(parts, "; "))
}
