package client

import (
	"context"
	"crypto/rand"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
)

// ticketRetryPause is well below the time for which a restarted sidecar waits for any caller.
const ticketRetryPause = time.Second

// newTicket returns the id for which a restarted sidecar keeps a hold while this process is frozen. It is empty
// if the user makes the connections, because the return of a ticket can need one after Close.
func (c *Client) newTicket() string {
	if c.findSocket == nil {
		return ""
	}
	return rand.Text()
}

// returnTicket says that this process has given up a request. It retries until a sidecar responds, which would
// otherwise keep the hold until this process exits.
func (c *Client) returnTicket(ticket string) {
	if ticket == "" {
		return
	}
	for !c.tryReturnTicket(ticket) {
		_ = clock.Wait(context.Background(), c.clock, ticketRetryPause) // this context never ends
	}
}

func (c *Client) tryReturnTicket(ticket string) (isDone bool) {
	conn := c.conn
	if conn.Closed() {
		other, err := DialFunc(c.dial)
		if err != nil {
			return false
		}
		defer other.Close()
		conn = other.conn
	}
	request := &pb.KeepAliveRequest{Client: c.keepAlive.id, ReturnedTicket: ticket}
	_, err := pb.NewKeepAliveServiceClient(conn).KeepAlive(context.Background(), request)
	return err == nil || status.Code(err) == codes.Unimplemented
}
