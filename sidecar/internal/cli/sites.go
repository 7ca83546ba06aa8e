package cli

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/usertext"
	"github.com/forgeyard/concurrency/sidecar/client/operator"
)

// Annotations that hold for a command and those below it.
const (
	noRedirectAnnotation = "stays"
	localAnnotation      = "local"
)

// NoRedirect marks a command that means something else at each site. It is never retried at another one.
func NoRedirect(c *cobra.Command) *cobra.Command { return addAnnotation(c, noRedirectAnnotation) }

// NeedsSidecar marks a command for which --site must lead to a socket.
func NeedsSidecar(c *cobra.Command) *cobra.Command { return addAnnotation(c, localAnnotation) }

func addAnnotation(c *cobra.Command, name string) *cobra.Command {
	if c.Annotations == nil {
		c.Annotations = map[string]string{}
	}
	c.Annotations[name] = "yes"
	return c
}

func hasInheritedAnnotation(c *cobra.Command, name string) bool {
	return c != nil && (c.Annotations[name] != "" || hasInheritedAnnotation(c.Parent(), name))
}

// operatorConfigPath returns the first file of the operator, or nothing.
func (a *App) operatorConfigPath() string {
	return cmp.Or(a.Config, defaultpath.Of(a.Environ).OperatorConfig())
}

// applySiteFlag reads --site. A command at a chosen site follows to no other one.
func (a *App) applySiteFlag(c *cobra.Command) error {
	a.noRedirect = hasInheritedAnnotation(c, noRedirectAnnotation)
	if flag := c.Root().PersistentFlags().Lookup("site"); flag == nil || !flag.Changed {
		return nil
	}
	site, err := a.findSite(usertext.Word(a.Site))
	switch {
	case err != nil:
		return err
	case !hasInheritedAnnotation(c, localAnnotation):
	case c.Flags().Changed("socket"):
		return errors.New("cannot be combined with --socket, because both name a sidecar")
	case site.Socket == "":
		return newNoSocketError(site)
	default:
		a.Socket, a.unfound = site.Socket, nil
	}
	a.chosen, a.noRedirect = &site, true
	return nil
}

func (a *App) findSite(name string) (operator.Site, error) {
	file := a.operatorConfigPath()
	if file == "" {
		return operator.Site{}, fmt.Errorf("%w: there is no operator's file; give --config or set %s", operator.ErrUnknownSite, defaultpath.ConfigVariable)
	}
	return operator.FindSite(file, name)
}

func newNoSocketError(s operator.Site) error {
	return fmt.Errorf("%s has no socket, which must name the sidecar of that site on this machine", s.File)
}

// UseSidecar makes a sidecar that of this command, and of whatever is run from here.
func (a *App) UseSidecar(socket string) {
	a.Socket = socket
	a.Environ = append(Without(a.Environ, SocketVariable+"="), SocketVariable+"="+absolutePath(socket))
}

func absolutePath(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

// findSiteRedirect returns the response in an error of the authority if it names another site, or nil.
func findSiteRedirect(err error) *pb.Answer {
	for _, detail := range status.Convert(err).Details() {
		if a, ok := detail.(*pb.Answer); ok && a.GetReason() == string(lease.OtherSite) {
			return a
		}
	}
	return nil
}
