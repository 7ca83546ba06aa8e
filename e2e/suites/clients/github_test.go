package clients_test

import (
	"io"
	"net/http"
	"testing"
)

func TestClientsOfGitHubWorkAndAreFenced(t *testing.T) { tryAll(t, githubClients()) }

func githubClients() []client {
	mock := server{name: "a mock of GitHub", profile: "github", start: startGitHubMock}
	return []client{{
		program: program{"gh", []string{"gh"}, "gh --version"}, server: mock, way: ownSocket,
		// gh sends every request to the socket. For the host github.localhost it uses the paths of github.com.
		connect: `export GH_HOST=github.localhost GH_REPO=acme/shop GH_TOKEN=dummy GH_CONFIG_DIR="$HOME"
			printf '%s\n' 'version: "1"' "http_unix_socket: $FORGEYARD_ADDR_SERVICE" >config.yml`,
		commands: []command{
			{kind: fenced, name: "release create", script: "gh release create v1 --notes first", prints: "releases/tag/v1"},
			{kind: fenced, name: "workflow run", script: "gh workflow run deploy.yml --ref main"},
			{kind: fenced, name: "run cancel", script: "gh run cancel 7"},
			{kind: fenced, name: "variable set", script: "gh variable set RELEASE --body v1"},
			{kind: fenced, name: "api -X DELETE", script: "gh api -X DELETE repos/acme/shop/git/refs/heads/feature%2Fcart"},
			{kind: unfenced, name: "api", script: "gh api repos/acme/shop/git/ref/heads%2Fmain --jq .object.sha", prints: commitSHA},
			{kind: unfenced, name: "pr list", script: "gh pr list --json title", prints: "Add a cart"},
			{kind: fenced, name: "api graphql (a mutation)", script: `gh api graphql -f 'query=mutation { closePullRequest(input: {pullRequestId: "PR_1"}) { clientMutationId } }'`},
		},
	}, {
		program: libraryProgram("go-github", "github.com/google/go-github/v94"), nightly: true, server: mock,
		commands: []command{
			{kind: unfenced, name: "GetRef", script: "libraries github get-ref", prints: commitSHA},
			{kind: fenced, name: "CreateRelease", script: "libraries github release", prints: "releases/tag/v1"},
			{kind: fenced, name: "CreateDeployment", script: "libraries github deploy", prints: "deployment 3"},
			{kind: fenced, name: "CreateStatus", script: "libraries github status", prints: "success"},
			{kind: fenced, name: "Merge", script: "libraries github merge", prints: "merged true"},
			{kind: fenced, name: "DeleteRef", script: "libraries github delete-ref"},
			{kind: fenced, name: "CancelWorkflowRunByID", script: "libraries github cancel", prints: "accepted"},
			{kind: unfenced, name: "Markdown.Render", script: "libraries github markdown", prints: "<p>"},
		},
	}}
}

const commitSHA = "aa218f56b14c9653891f9e74264a383fa43fefbd"

// startGitHubMock answers with the statuses and fields of https://docs.github.com/rest. It keeps no state.
func startGitHubMock(*site) http.Handler {
	const repo = "/repos/acme/shop"
	mux := http.NewServeMux()
	for _, route := range []struct {
		pattern string
		status  int
		body    string
	}{
		{"GET " + repo + "/git/ref/{ref...}", 200, `{"ref": "refs/heads/main", "object": {"type": "commit", "sha": "` + commitSHA + `"}}`},
		{"DELETE " + repo + "/git/refs/{ref...}", 204, ""},
		{"POST " + repo + "/releases", 201, `{"id": 1, "tag_name": "v1", "html_url": "http://github.localhost/acme/shop/releases/tag/v1"}`},
		{"POST " + repo + "/deployments", 201, `{"id": 3, "ref": "main"}`},
		{"POST " + repo + "/statuses/{sha}", 201, `{"id": 4, "state": "success"}`},
		{"PUT " + repo + "/pulls/1/merge", 200, `{"sha": "` + commitSHA + `", "merged": true, "message": "Pull Request successfully merged"}`},
		{"GET " + repo + "/actions/workflows/{workflow}", 200, `{"id": 5, "name": "deploy", "path": ".github/workflows/deploy.yml", "state": "active"}`},
		{"POST " + repo + "/actions/workflows/5/dispatches", 204, ""},
		{"GET " + repo + "/actions/runs/7", 200, `{"id": 7, "workflow_id": 5, "status": "in_progress"}`},
		{"POST " + repo + "/actions/runs/7/cancel", 202, "{}"},
		{"POST " + repo + "/actions/variables", 201, "{}"},
		{"POST /markdown", 200, "<p>first</p>"},
		{"POST /graphql", 200, `{"data": {"repository": {"pullRequests": {"totalCount": 1, "nodes": [{"number": 1, "title": "Add a cart"}]}}}}`},
	} {
		mux.HandleFunc(route.pattern, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json; charset=utf-8")
			if r.Header.Get("Authorization") == "" {
				w.WriteHeader(http.StatusUnauthorized)
				io.WriteString(w, `{"message": "Requires authentication"}`)
				return
			}
			w.WriteHeader(route.status)
			io.WriteString(w, route.body)
		})
	}
	return mux
}
