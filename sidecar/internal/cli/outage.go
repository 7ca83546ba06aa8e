package cli

import (
	"context"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
)

// probeTimeout is how long DescribeOutage waits for the status of a sidecar.
const probeTimeout = 2 * time.Second

// NoSidecar says why no sidecar accepts connections at a socket, and what to do. It is empty if one
// does.
func NoSidecar(socket string) string {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return defaultpath.NoSidecar(socket, err)
	}
	conn.Close()
	return ""
}

// DescribeOutage says which part has failed a call through the sidecar at socket, and what to do. detail is
// the message of that call. Its code is the same for a failure of either part, so DescribeOutage asks the
// sidecar for its status.
func DescribeOutage(socket, detail string) string {
	if why := NoSidecar(socket); why != "" {
		return why
	}
	s, err := probeSidecar(socket)
	switch code := status.Code(err); {
	case code == codes.Unavailable || code == codes.DeadlineExceeded:
		return fmt.Sprintf("the sidecar at %s does not respond (%s): it is stopping, frozen or overloaded; check its log", socket, detail)
	case err == nil && (!s.GetConnected() || s.GetState() != "confirmed"):
		return fmt.Sprintf("the sidecar is running, but its authority does not serve it (%s). "+
			"Check the authority and the network to it, and see `forgeyard sidecar status`", detail)
	case s.GetDetail() != "":
		return fmt.Sprintf("the call has failed (%s): %s", detail, s.GetDetail())
	}
	return fmt.Sprintf("the sidecar is running, but the call has failed (%s). Try again, or see `forgeyard sidecar status`", detail)
}

func probeSidecar(socket string) (*pb.StatusResponse, error) {
	conn, err := dialSidecar(absolutePath(socket))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	return pb.NewLocalServiceClient(conn).Status(ctx, &pb.StatusRequest{OmitHolds: true})
}

// respondedError is an Unavailable that the authority itself has sent, as it does without its store.
type respondedError struct{ error }

func (e *respondedError) Unwrap() error { return e.error }

// markIfResponded makes a respondedError of an Unavailable that has left the connection intact.
func markIfResponded(conn grpc.ClientConnInterface, err error) error {
	c, hasState := conn.(*grpc.ClientConn)
	if status.Code(err) == codes.Unavailable && hasState && c.GetState() == connectivity.Ready {
		return &respondedError{err}
	}
	return err
}
