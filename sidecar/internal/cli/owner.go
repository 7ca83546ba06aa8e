package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/sidecar/client/operator"
)

// Annotations of the operators' commands that go to another site while theirs is down. All others stay,
// because they are about the site itself: its health, nodes, tokens or audit log.
const (
	findsOwnerAnnotation = "finds-owner"
	listAnnotation       = "list"
)

// FindsOwner marks a command whose arguments are scopes, patterns or ids. While its site is down, it
// goes to the site that owns all of them. An id means nothing at another site than its own.
func FindsOwner(c *cobra.Command) *cobra.Command { return addAnnotation(c, findsOwnerAnnotation) }

// ListsAnySite marks a list. While its site is down, it prints the list of another one, and says so.
func ListsAnySite(c *cobra.Command) *cobra.Command { return addAnnotation(c, listAnnotation) }

// outagePolicy says what an operator's command does while its site is down.
type outagePolicy struct {
	leaves  bool
	isList  bool
	domains []string // that another site must own as a whole
}

func outagePolicyOf(c *cobra.Command, args []string) outagePolicy {
	if c.Annotations[listAnnotation] != "" {
		return outagePolicy{leaves: true, isList: true}
	}
	p := outagePolicy{leaves: c.Annotations[findsOwnerAnnotation] != ""}
	for _, arg := range args {
		if strings.ContainsAny(arg, "/*") {
			p.domains = append(p.domains, enclosingDomain(arg))
		}
	}
	return p
}

// enclosingDomain returns the narrowest domain that contains a scope or a pattern with any number of *.
func enclosingDomain(pattern string) string {
	prefix, _, open := strings.Cut(pattern, "*")
	tenant, rest, hasTenant := strings.Cut(prefix, "/")
	switch {
	case !open:
		return pattern
	case !hasTenant:
		return string(domain.Rest)
	case !strings.Contains(rest, ":"):
		return string(domain.OfTenant(tenant))
	}
	return prefix + "*"
}

// checkAuthorityOwns is the ownerCheck of operators. The list of domains comes from the database.
func (p outagePolicy) checkAuthorityOwns(ctx context.Context, c *operator.Authority) error {
	patterns := p.domains
	if len(patterns) == 0 {
		patterns = []string{""}
	}
	for _, pattern := range patterns {
		list, err := pb.NewSiteServiceClient(c.Conn()).ListDomains(ctx, &pb.ListDomainsRequest{Pattern: pattern})
		if err != nil {
			return err
		}
		if len(list.GetDomains()) == 0 {
			return errors.New("it has joined no other site")
		}
		for _, d := range list.GetDomains() {
			if pattern != "" && d.GetSite() != list.GetSite() {
				return fmt.Errorf("%s belongs to site %s", d.GetPattern(), d.GetSite())
			}
			if pattern != "" && d.GetCondition() == "unconfirmed" { // it may have been taken over
				return fmt.Errorf("%s: %s", d.GetPattern(), d.GetState())
			}
		}
	}
	return nil
}

// SidecarRoute returns the route of a job that asks for these scopes. It begins at the sidecar in use.
func (a *App) SidecarRoute(scopes ...string) *Route {
	locate := func(s operator.Site) (string, error) {
		if s.Socket == "" {
			return "", newNoSocketError(s)
		}
		return absolutePath(s.Socket), nil
	}
	return a.newRoute(absolutePath(a.Socket), locate, func(ctx context.Context, p SiteAddress) error { return checkSidecarOwns(ctx, p.At, scopes) })
}

// checkSidecarOwns is the ownerCheck of jobs.
func checkSidecarOwns(ctx context.Context, socket string, scopes []string) error {
	conn, err := dialSidecar(socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	r, err := pb.NewOwnerServiceClient(conn).CheckOwner(ctx, &pb.CheckOwnerRequest{Scopes: scopes})
	switch {
	case status.Code(err) == codes.Unavailable && NoSidecar(socket) != "":
		return status.Error(codes.Unavailable, "its sidecar accepts no connection")
	case err == nil && !r.GetOwner():
		return errors.New(r.GetDetail())
	}
	return err
}
