package delivery_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"
)

// senderVariable has a sender as JSON.
const senderVariable = "DELIVERY_SENDER"

// sentLine is what the command of a job prints when its sender has ended.
const sentLine = "all is sent"

const pieceSize = 32 << 10

// route is a kind of address.
type route string

const (
	tcpAddress  route = "tcp" // under --confine, the run relays it
	unixAddress route = "unix"
	proxied     route = "connect"
	readOnly    route = "mirror"
	baseURL     route = "http"
	tunnel      route = "tunnel"
	realHost    route = "host"
	realSocket  route = "socket"
)

var allRoutes = []route{tcpAddress, unixAddress, proxied, readOnly, baseURL, tunnel, realHost, realSocket}

func (r route) isUnix() bool { return r == unixAddress || r == realSocket }

func (r route) isHTTP() bool { return r == baseURL || r == tunnel }

// senderEnd is what a sender does after its last byte.
type senderEnd string

const (
	closes             senderEnd = "closes"
	halfCloses         senderEnd = "half-closes"
	halfClosesAndWaits senderEnd = "half-closes and waits"
	waits              senderEnd = "waits"
	staysOpen          senderEnd = "stays open"
)

// sender is the client of a job.
type sender struct {
	Route route
	// Provider is the name in the sidecar, and RealAddress where it listens.
	Provider, RealAddress string
	Size                  int
	// ReadsGreeting makes it wait for the first byte of the provider. The sidecar has then found its user.
	ReadsGreeting bool
	// SendsFor spreads the stream over this time.
	SendsFor time.Duration
	End      senderEnd
	// Pause is between its end and that of the job.
	Pause time.Duration
}

// progress is what the test sees of a sender in its own process.
type progress struct {
	written atomic.Int64
	// longestPause is the longest time between two writes.
	longestPause atomic.Int64
	// onHalf is called when half of the stream is written. It may be nil.
	onHalf func()
}

type duplex interface {
	net.Conn
	CloseWrite() error
}

// newContent returns the bytes of every stream.
func newContent() io.Reader { return rand.NewChaCha8([32]byte{}) }

func runSender(encoded string) (exitCode int) {
	var s sender
	err := json.Unmarshal([]byte(encoded), &s)
	if err == nil {
		_, err = s.send(os.Getenv, &progress{})
	}
	if err != nil {
		fmt.Println("the sender has failed:", err)
		return 3
	}
	fmt.Println(sentLine)
	return 0
}

func (s sender) toVariable() string {
	encoded, _ := json.Marshal(s) // it has only plain fields
	return senderVariable + "=" + string(encoded)
}

// send returns the connection, which may be open, or nil.
func (s sender) send(getenv func(string) string, p *progress) (duplex, error) {
	c, head, err := s.dial(getenv)
	if err != nil {
		return nil, err
	}
	responses := bufio.NewReader(c)
	if err := s.begin(c, responses, head); err != nil {
		return c, err
	}
	if err := s.writeStream(c, p); err != nil {
		return c, err
	}
	err = s.finish(c, responses)
	beSlow(s.Pause)
	return c, err
}

// dial also returns the HTTP request that precedes the stream, if there is one.
func (s sender) dial(getenv func(string) string) (_ duplex, head string, _ error) {
	variable := strings.ToUpper(s.Provider)
	address := getenv("FORGEYARD_ADDR_" + variable)
	switch s.Route {
	case realHost, realSocket:
		address = s.RealAddress
	case proxied:
		address = getenv("FORGEYARD_ADDR_HTTPS_PROXY")
		head = fmt.Sprintf("CONNECT %s HTTP/1.1\r\nHost: %[1]s\r\n\r\n", s.RealAddress)
	case baseURL, tunnel:
		base, err := url.Parse(getenv("FORGEYARD_URL_" + variable))
		if err != nil {
			return nil, "", err
		}
		address = base.Host
		fields := fmt.Sprintf("Content-Length: %d", s.Size)
		if s.Route == tunnel {
			fields = "Connection: Upgrade\r\nUpgrade: tcp"
		}
		head = fmt.Sprintf("POST %s/upload HTTP/1.1\r\nHost: %s\r\n%s\r\n\r\n", base.Path, base.Host, fields)
	case tcpAddress, unixAddress, readOnly:
	}
	network := "tcp"
	if s.Route.isUnix() {
		network = "unix"
	}
	c, err := net.Dial(network, address)
	if err != nil {
		return nil, "", err
	}
	return c.(duplex), head, c.SetDeadline(time.Now().Add(waitTimeout))
}

func (s sender) begin(c duplex, responses *bufio.Reader, head string) error {
	if head != "" {
		if _, err := io.WriteString(c, head); err != nil {
			return err
		}
	}
	if s.Route == proxied || s.Route == tunnel {
		if err := readSuccess(responses); err != nil {
			return err
		}
	}
	if s.ReadsGreeting {
		_, err := responses.ReadByte()
		return err
	}
	return nil
}

func readSuccess(responses *bufio.Reader) error {
	response, err := http.ReadResponse(responses, &http.Request{Method: http.MethodConnect})
	if err != nil {
		return err
	}
	if response.StatusCode >= http.StatusMultipleChoices {
		text, _ := io.ReadAll(response.Body) // the status is enough
		return fmt.Errorf("%s: %s", response.Status, text)
	}
	return nil
}

func (s sender) writeStream(c duplex, p *progress) error {
	const pacedInterval = 5 * time.Millisecond
	piece := make([]byte, pieceSize)
	if s.SendsFor > 0 {
		piece = make([]byte, 1+s.Size/int(s.SendsFor/pacedInterval))
	}
	content := newContent()
	lastWriteAt := time.Now()
	for written := 0; written < s.Size; {
		n, _ := content.Read(piece[:min(len(piece), s.Size-written)]) // it never fails
		p.longestPause.Store(max(p.longestPause.Load(), int64(time.Since(lastWriteAt))))
		if _, err := c.Write(piece[:n]); err != nil {
			return err
		}
		lastWriteAt = time.Now()
		written += n
		p.written.Store(int64(written))
		if p.onHalf != nil && written >= s.Size/2 {
			p.onHalf()
		}
		if s.SendsFor > 0 {
			beSlow(pacedInterval)
		}
	}
	return nil
}

func (s sender) finish(c duplex, responses *bufio.Reader) error {
	if s.End == halfCloses || s.End == halfClosesAndWaits {
		if err := c.CloseWrite(); err != nil {
			return err
		}
	}
	switch {
	case s.End == closes:
		return c.Close()
	case !s.isWaiting():
		return nil
	}
	defer c.Close()
	if s.Route == baseURL {
		return readSuccess(responses)
	}
	_, err := io.Copy(io.Discard, responses)
	return err
}

// isWaiting reports whether the sender waits for the provider's close, or for its HTTP response.
func (s sender) isWaiting() bool { return s.End == waits || s.End == halfClosesAndWaits }
