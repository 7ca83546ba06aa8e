package cli

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/client/operator"
)

// Authority calls f with a client of the authority.
func (a *App) Authority(f func(pb.ConcurrencyServiceClient) error) error {
	return a.AuthorityConn(func(conn grpc.ClientConnInterface) error { return f(pb.NewConcurrencyServiceClient(conn)) })
}

// AuthorityConn calls f with a connection to the authority, for a client of any of its services. If f is
// refused because of another site that the operator's file knows, it is called again for that site. After
// any other error it is not, because it may have changed something.
func (a *App) AuthorityConn(f func(grpc.ClientConnInterface) error) error {
	config := a.operatorConfigPath()
	if config == "" {
		return newNoConfigError(defaultpath.SystemConfig)
	}
	at := SiteAddress{File: config}
	if a.chosen != nil {
		at = SiteAddress{Name: a.Site, Site: *a.chosen}
	}
	c, err := connectTo(at)
	if err != nil {
		return err
	}
	at.At = c.Address
	c.Close() // it has not connected yet
	return a.callAtOwningSite(at, f)
}

// connectTo prepares a client. Only the paths in the first file can count from the working directory.
func connectTo(p SiteAddress) (*operator.Authority, error) {
	connect := p.Connect
	if p.Name == "" {
		connect = func() (*operator.Authority, error) { return operator.Connect(p.File) }
	}
	c, err := connect()
	if err != nil {
		return nil, defaultpath.Foreign(err, "name a file of your own with --config")
	}
	return c, nil
}

func (a *App) callAtOwningSite(at SiteAddress, f func(grpc.ClientConnInterface) error) error {
	outage := a.outage
	a.outage = outagePolicy{} // calls that f makes by itself stay at its site
	route := a.newRoute(at.At, func(s operator.Site) (string, error) { return s.Address, nil }, func(ctx context.Context, p SiteAddress) error {
		return withAuthority(p, func(c *operator.Authority) error { return outage.checkAuthorityOwns(ctx, c) })
	})
	for {
		if outage.leaves {
			at = a.leaveSiteIfDown(route, at, outage.isList)
		}
		err := withAuthority(at, func(c *operator.Authority) error { return markIfResponded(c.Conn(), f(c.Conn())) })
		refusal := findSiteRedirect(err)
		if refusal == nil {
			err = a.addConnectionAdvice(err, at.At, at.File)
			if absent, ok := errors.AsType[*ExitError](err); ok && absent.Code == ExitUnreachable {
				absent.Text += route.DescribeTried()
			}
			return err
		}
		var ok bool
		if at, ok = route.Redirect(refusal.GetSite(), refusal.GetDetail(), false, a.Say); !ok {
			return &ExitError{Code: ExitRefused, Text: refusal.GetDetail()}
		}
		a.Say("%s; asking %s, as %s says", refusal.GetDetail(), at.At, at.File)
		route.MoveTo(at)
	}
}

func withAuthority(p SiteAddress, f func(*operator.Authority) error) error {
	c, err := connectTo(p)
	if err != nil {
		return err
	}
	defer c.Close()
	return f(c)
}

// leaveSiteIfDown returns the place to which a command is sent. It checks the site before that, so a
// command that leaves has changed nothing.
func (a *App) leaveSiteIfDown(route *Route, at SiteAddress, isList bool) SiteAddress {
	ctx := context.Background()
	if len(route.Others()) == 0 || route.checkAvailable(ctx, at) == nil {
		return at
	}
	owner, ok := route.FindOwner(ctx)
	switch {
	case !ok || route.HasVisited(owner):
		return at
	case isList:
		a.Say("%s, so its rows are missing: this list is that of %s alone", route.DescribeOutage(), owner)
	default:
		a.Say("%s; asking %s, as %s says", route.DescribeOutage(), owner, owner.File)
	}
	route.MoveTo(owner)
	a.chosen, a.Site = &owner.Site, owner.Name
	return owner
}

// addConnectionAdvice returns the error of a call for users. config is the file that has the address.
func (a *App) addConnectionAdvice(err error, address, config string) error {
	if _, hasResponded := errors.AsType[*respondedError](err); hasResponded {
		text := fmt.Sprintf("the authority at %s responds, but cannot serve the call: %s. See `forgeyard doctor`", address, status.Convert(errors.Unwrap(err)).Message())
		return &ExitError{Code: ExitUnreachable, Text: text}
	}
	err = a.toUserError(err, "authority at "+address)
	if absent, ok := errors.AsType[*ExitError](err); ok && absent.Code == ExitUnreachable {
		if strings.Contains(absent.Text, "missing selected ALPN") { // only the operator API negotiates a protocol
			absent.Text = fmt.Sprintf("%s: this is the port for sidecars. Change address in %s to the port of the operator API, 7401 by default", address, config)
		} else if start := defaultpath.Of(a.Environ).StartAuthority(config); start != "" {
			absent.Text += ". Start it with `" + start + "`"
		} else {
			absent.Text += ". Check that it serves, and the address in " + config
		}
	}
	return err
}

// Local calls f with a client of this machine's sidecar.
func (a *App) Local(f func(pb.LocalServiceClient) error) error {
	return a.LocalConn(func(conn grpc.ClientConnInterface) error { return f(pb.NewLocalServiceClient(conn)) })
}

// LocalConn calls f with a connection to this machine's sidecar, for a client of any of its services.
func (a *App) LocalConn(f func(grpc.ClientConnInterface) error) error {
	socket, err := filepath.Abs(a.Socket)
	if err != nil {
		return fmt.Errorf("socket %q: %w", a.Socket, err)
	}
	cc, err := dialSidecar(socket)
	if err != nil {
		return fmt.Errorf("connect to sidecar: %w", err)
	}
	defer cc.Close()
	err = f(cc)
	if code := status.Code(err); code == codes.Unavailable || code == codes.DeadlineExceeded {
		return &ExitError{Code: ExitUnreachable, Text: DescribeOutage(socket, status.Convert(err).Message())}
	}
	return a.toUserError(err, "sidecar at "+socket)
}

// dialSidecar prepares a connection to the sidecar at an absolute path.
func dialSidecar(socket string) (*grpc.ClientConn, error) {
	return grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(wire.MaxAnswer)))
}

// toUserError turns a status into one line for users.
func (a *App) toUserError(err error, who string) error {
	if err == nil {
		return nil
	}
	s, ok := status.FromError(err)
	if !ok {
		return err
	}
	switch s.Code() {
	case codes.Unavailable, codes.DeadlineExceeded:
		return &ExitError{Code: ExitUnreachable, Text: fmt.Sprintf("%s cannot be reached: %s", who, s.Message())}
	case codes.Unauthenticated, codes.PermissionDenied:
		return &ExitError{Code: ExitRefused, Text: fmt.Sprintf("%s refuses: %s", who, s.Message())}
	case codes.Unimplemented:
		return fmt.Errorf("%s is too old for this command: upgrade it (%s)", who, s.Message())
	case codes.InvalidArgument:
		return cmdline.Usagef("%s", describeInvalidField(s, a.flags))
	default:
		return errors.New(s.Message())
	}
}
