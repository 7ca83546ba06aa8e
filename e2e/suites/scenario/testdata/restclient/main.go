// Command client uses the authority through a client that oapi-codegen has generated into ./api.
// It reads all leases page by page, explains the scope of the last one, and releases it by force.
//
//	client URL CA-FILE TOKEN-FILE
package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"

	"client/api"
)

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: client URL CA-FILE TOKEN-FILE")
	}
	c, err := connect(os.Args[1], os.Args[2], os.Args[3])
	if err != nil {
		log.Fatal(err)
	}
	scope, err := readLeases(context.Background(), c)
	if err != nil {
		log.Fatal(err)
	}
	if err := release(context.Background(), c, scope); err != nil {
		log.Fatal(err)
	}
}

func connect(url, caFile, tokenFile string) (*api.ClientWithResponses, error) {
	ca, caErr := os.ReadFile(caFile)
	token, tokenErr := os.ReadFile(tokenFile)
	if err := errors.Join(caErr, tokenErr); err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	return api.NewClientWithResponses(url,
		api.WithHTTPClient(&http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}),
		api.WithRequestEditorFn(func(_ context.Context, r *http.Request) error {
			r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
			return nil
		}))
}

// readLeases returns the scope of the last lease.
func readLeases(ctx context.Context, c *api.ClientWithResponses) (scope string, err error) {
	query, seen := api.ListLeasesParams{Limit: new(int32(500))}, map[string]bool{}
	for page := 1; ; page++ {
		got, err := c.ListLeasesWithResponse(ctx, &query)
		if err != nil {
			return "", err
		}
		if got.JSON200 == nil {
			return "", fmt.Errorf("list leases: %s", got.Body)
		}
		for _, row := range *got.JSON200.Leases {
			seen[*row.Lease.Id], scope = true, *row.Lease.Scope
		}
		fmt.Printf("page %d: %d of %d leases\n", page, len(seen), *got.JSON200.Total)
		query.PageToken = got.JSON200.NextPageToken
		if *query.PageToken == "" {
			return scope, nil
		}
	}
}

// release tries a wrong epoch first, to show an error.
func release(ctx context.Context, c *api.ClientWithResponses, scope string) error {
	seen, err := c.GetScopeWithResponse(ctx, scope)
	if err != nil {
		return err
	}
	if seen.JSON200 == nil {
		return fmt.Errorf("explain %s: %s", scope, seen.Body)
	}
	holder := seen.JSON200.Holder
	fmt.Printf("%s is held by %s:%s\n", scope, *holder.Holder.Kind, *holder.Holder.Id)
	for _, epoch := range []string{"1", *holder.Epoch} {
		got, err := c.ForceReleaseScopeWithResponse(ctx, scope, &api.ForceReleaseScopeParams{IdempotencyKey: new(rand.Text())},
			api.ForceReleaseBody{Epoch: &epoch, Reason: new("the job hangs")})
		switch {
		case err != nil:
			return err
		case got.ApplicationproblemJSONDefault != nil:
			fmt.Printf("force release: %d %s\n", got.ApplicationproblemJSONDefault.Status, got.ApplicationproblemJSONDefault.Reason)
		case got.JSON200 != nil:
			fmt.Printf("force release: %s\n", *got.JSON200.Answer.Code)
		default:
			return fmt.Errorf("release %s: %s", scope, got.Body)
		}
	}
	return nil
}
