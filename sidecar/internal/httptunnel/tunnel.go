package httptunnel

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// AddressName is the name under which a holder finds the sidecar's own address for CONNECT requests.
const AddressName = "https_proxy"

// responseTimeout is how long a proxy may take to connect to the server.
const responseTimeout = 10 * time.Second

// AddMissingScheme reads the address of a proxy as curl does: without a scheme it is http.
func AddMissingScheme(text string) string {
	if strings.Contains(text, "://") {
		return text
	}
	return "http://" + text
}

// ParseURL reads the address of a proxy. As for curl, the scheme may be missing. Its errors do not quote
// the text, which may have a password.
func ParseURL(text string) (*url.URL, error) {
	u, err := url.Parse(AddMissingScheme(text))
	if err != nil || u.Hostname() == "" || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "" {
		return nil, errors.New("must read http://host:port or http://user:password@host:port, with special characters as %XX")
	}
	if u.Scheme != "http" {
		return nil, errors.New("must begin with http://, also for a server with TLS")
	}
	if port, err := strconv.Atoi(cmp.Or(u.Port(), "80")); err != nil || port < 1 || port > 65535 {
		return nil, errors.New("the port must be a number from 1 to 65535")
	}
	return u, nil
}

// Error says that a proxy has opened no tunnel, so nothing has reached the server.
type Error struct {
	Proxy  string // host:port
	Target string // host:port
	Status int    // of the proxy's response; 0 if there was none
	Err    error  // why there was none
}

func (e *Error) Error() string {
	if e.Status == 0 {
		return fmt.Sprintf("the HTTP proxy %s did not respond: %v", e.Proxy, e.Err)
	}
	return fmt.Sprintf("the HTTP proxy %s responded %d %s to CONNECT %s", e.Proxy, e.Status, http.StatusText(e.Status), e.Target)
}

// Unwrap returns why there was no response.
func (e *Error) Unwrap() error { return e.Err }

// Through returns a function that connects with dial to a proxy, and through it to its address. If proxy is
// nil, it returns dial. The proxy resolves the name. Failures are of type *Error.
func Through(proxy *url.URL, dial DialFunc) DialFunc {
	if proxy == nil {
		return dial
	}
	proxyAddress := net.JoinHostPort(proxy.Hostname(), cmp.Or(proxy.Port(), "80"))
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, proxyAddress)
		if err != nil {
			return nil, &Error{Proxy: proxyAddress, Target: address, Err: err}
		}
		ctx, cancel := context.WithTimeout(ctx, responseTimeout)
		defer cancel()
		response, err := requestTunnel(ctx, c, address, buildLoginHeader(proxy.User))
		if err != nil {
			c.Close()
			return nil, &Error{Proxy: proxyAddress, Target: address, Err: err}
		}
		if response.StatusCode/100 != 2 {
			c.Close()
			return nil, &Error{Proxy: proxyAddress, Target: address, Status: response.StatusCode}
		}
		return c, nil
	}
}

func buildLoginHeader(user *url.Userinfo) http.Header {
	if user == nil {
		return nil
	}
	password, _ := user.Password()
	login := base64.StdEncoding.EncodeToString([]byte(user.Username() + ":" + password))
	return http.Header{"Proxy-Authorization": {"Basic " + login}}
}

// maxResponseBytes bounds the response of a proxy, with the body of a refusal.
const maxResponseBytes = 16 << 10

// requestTunnel sends CONNECT, and reads the head of the response. It closes c if ctx ends before that.
func requestTunnel(ctx context.Context, c net.Conn, target string, header http.Header) (*http.Response, error) {
	stop := context.AfterFunc(ctx, func() { c.Close() })
	response, err := sendConnect(c, target, header)
	if !stop() {
		return nil, ctx.Err()
	}
	return response, err
}

func sendConnect(c net.Conn, target string, header http.Header) (*http.Response, error) {
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: target}, Host: target, Header: header}
	if err := request.Write(c); err != nil {
		return nil, err
	}
	return http.ReadResponse(bufio.NewReader(byteByByte{io.LimitReader(c, maxResponseBytes)}), request)
}

// byteByByte keeps a bufio.Reader from reading ahead, into the data of a server that speaks first.
type byteByByte struct{ from io.Reader }

func (r byteByByte) Read(b []byte) (int, error) { return r.from.Read(b[:min(len(b), 1)]) }
