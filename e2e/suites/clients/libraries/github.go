package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/google/go-github/v94/github"
)

func callGitHub(ctx context.Context, call string) (string, error) {
	client, err := githubClient()
	if err != nil {
		return "", err
	}
	const (
		owner = "acme"
		repo  = "shop"
		sha   = "aa218f56b14c9653891f9e74264a383fa43fefbd"
	)
	switch call {
	case "get-ref":
		ref, _, err := client.Git.GetRef(ctx, owner, repo, "heads/main")
		return ref.GetObject().GetSHA(), err
	case "release":
		release, _, err := client.Repositories.CreateRelease(ctx, owner, repo, github.CreateReleaseRequest{TagName: "v1"})
		return release.GetHTMLURL(), err
	case "deploy":
		deployment, _, err := client.Repositories.CreateDeployment(ctx, owner, repo, github.DeploymentRequest{Ref: "main"})
		return fmt.Sprint("deployment ", deployment.GetID()), err
	case "status":
		status, _, err := client.Repositories.CreateStatus(ctx, owner, repo, sha, github.RepoStatus{State: new("success")})
		return status.GetState(), err
	case "merge":
		merge, _, err := client.PullRequests.Merge(ctx, owner, repo, 1, "", &github.PullRequestOptions{SHA: sha})
		return fmt.Sprint("merged ", merge.GetMerged()), err
	case "delete-ref":
		_, err := client.Git.DeleteRef(ctx, owner, repo, "heads/feature/cart")
		return "deleted", err
	case "cancel":
		_, err := client.Actions.CancelWorkflowRunByID(ctx, owner, repo, 7)
		if _, ok := errors.AsType[*github.AcceptedError](err); ok { // how the library reports 202
			return "accepted", nil
		}
		return "cancelled", err
	case "markdown":
		html, _, err := client.Markdown.Render(ctx, "first", nil)
		return html, err
	}
	return "", unknownCallError(call)
}

func githubClient() (*github.Client, error) {
	base, err := requiredEnv("FORGEYARD_URL_SERVICE")
	if err != nil {
		return nil, err
	}
	base += "/"
	return github.NewClient(github.WithURLs(&base, &base), github.WithAuthToken("dummy"))
}
