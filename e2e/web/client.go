package web

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
)

// Client is one person's browser.
type Client struct {
	HTTP *http.Client
	Base string // https://host:port
}

// New returns a browser that trusts these roots.
func New(address string, roots *x509.CertPool) *Client {
	jar, _ := cookiejar.New(nil) // never fails without options
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}
	return &Client{Base: "https://" + address, HTTP: &http.Client{Jar: jar, Transport: transport}}
}

// SignIn fails unless the token is accepted.
func (c *Client) SignIn(ctx context.Context, token string) error {
	p, err := c.Post(ctx, "/sign-in", url.Values{"token": {token}})
	if err == nil && p.URL.Path == "/sign-in" {
		err = fmt.Errorf("not signed in: %s", p.Text())
	}
	return err
}

// Get loads a page by its path or its whole address, and follows redirects.
func (c *Client) Get(ctx context.Context, address string) (*Page, error) {
	if strings.HasPrefix(address, "/") {
		address = c.Base + address
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", "text/html,*/*;q=0.8")
	return c.Do(req)
}

// Post sends these fields and no others.
func (c *Client) Post(ctx context.Context, path string, fields url.Values) (*Page, error) {
	req, err := c.NewPost(ctx, path, fields)
	if err != nil {
		return nil, err
	}
	return c.Do(req)
}

// NewPost returns the request of Post.
func (c *Client) NewPost(ctx context.Context, path string, fields url.Values) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.Base+path, strings.NewReader(fields.Encode()))
	if err == nil {
		req.Header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "Origin": {c.Base}, "Sec-Fetch-Site": {"same-origin"}}
	}
	return req, err
}

// Do sends a request, and reads its page.
func (c *Client) Do(req *http.Request) (*Page, error) {
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return &Page{Status: resp.StatusCode, Header: resp.Header, URL: resp.Request.URL, HTML: string(body), client: c}, err
}
