package clients_test

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// tool is a deploy script that takes a version, and knows nothing of Forgeyard.
type tool struct {
	name   string
	script string // its file
	text   string // of the script, unless the guide prints it
	target target

	isIntercepted bool // the sidecar reads its requests, and waits for their responses
}

// target is where a tool deploys to. A slow version stays under way until the test ends it.
type target interface {
	prepare(m *machine, version string)
	isUnderWay(m *machine, version string) bool
	hasLanded(m *machine, version string) bool
}

func scriptTools() []tool {
	return []tool{
		{name: "ssh", script: "deploy.sh", target: service{}},
		{name: "scp", script: "scp.sh", target: upload{}, text: `scp -l 8000 "build/$1" "deploy@web1.example.com:/srv/uploads/$1"`},
		{name: "rsync", script: "rsync.sh", target: upload{}, text: `rsync --bwlimit 1000 "build/$1" "deploy@web1.example.com:/srv/uploads/$1"`},
		{name: "git", script: "git.sh", target: service{}, text: `git -C shop push deploy@git.example.com:shop.git "HEAD:refs/heads/$1"`},
		{name: "Ansible", script: "deploy-ansible.sh", target: service{}},
		{name: "psql", script: "migrate.sh", target: database{}},
		{name: "kubectl", script: "deploy-kubectl.sh", target: service{}, isIntercepted: true},
		{name: "helm", script: "deploy-helm.sh", target: service{}, isIntercepted: true},
		{name: "rclone", script: "rclone.sh", target: service{}, text: `rclone copyto site/index.html "store:shop/$1"`},
		{name: "OpenTofu", script: "deploy-tofu.sh", target: service{}},
		{name: "curl", script: "curl.sh", target: service{}, text: `curl -sSf -d "$1" https://api.example.com/deployments`},
		{name: "fetch", script: "fetch.sh", target: service{}, text: `node -e '
			fetch("https://api.example.com/deployments", {method: "POST", body: process.argv[1]})
				.then(async response => { console.log(await response.text()); process.exitCode = response.ok ? 0 : 1 })' "$1"`},
	}
}

// versionName returns a name that no other tool uses.
func (t tool) versionName(suffix string) string {
	return "release-" + strings.ToLower(t.name) + "-" + suffix
}

func (t tool) scopeName(situation string) string {
	return "acme/environment:" + situation + "-" + strings.ToLower(t.name)
}

// service is a server whose writes pass the gateway.
type service struct{}

func (service) prepare(*machine, string) {}
func (service) isUnderWay(m *machine, version string) bool {
	return isClosed(m.api.progressOf(version).arrived)
}
func (service) hasLanded(m *machine, version string) bool {
	return isClosed(m.api.progressOf(version).landed)
}

// upload is a file on the ssh server. A slow one is too large to finish.
type upload struct{}

func (upload) prepare(m *machine, version string) {
	m.writeFile("build/"+version, version)
	if isSlow(version) {
		require.NoError(m.t, os.Truncate(filepath.Join(m.work, "build", version), 1<<30))
	}
	if isRefused(version) { // a folder of root is in its place
		require.NoError(m.t, os.Mkdir("/srv/uploads/"+version, 0o755))
	}
}

func (upload) isUnderWay(m *machine, version string) bool {
	parts, err := filepath.Glob("/srv/uploads/*" + version + "*")
	require.NoError(m.t, err)
	return len(parts) > 0
}

func (upload) hasLanded(_ *machine, version string) bool {
	return poll.ReadText("/srv/uploads/"+version) == version
}

// database is Postgres. A slow migration has a statement that does not end.
type database struct{}

func (database) prepare(m *machine, version string) {
	migration := "INSERT INTO versions VALUES ('" + version + "');\n"
	if isSlow(version) {
		migration += "SELECT pg_sleep(3600), '" + version + "';\n"
	}
	if isRefused(version) {
		migration += "ALTER TABLE ordres ADD COLUMN note text;\n"
	}
	m.writeFile("migrations/"+version+".sql", migration)
}

func (database) isUnderWay(m *machine, version string) bool {
	return strings.Contains(m.query("SELECT query FROM pg_stat_activity WHERE wait_event = 'PgSleep'"), version)
}

func (database) hasLanded(m *machine, version string) bool {
	return m.query("SELECT name FROM versions WHERE name = '"+version+"'") == version
}

// teamFiles is what the scripts need beside those that the guide prints. The cluster has no nodes, so a
// pod never gets ready. The provisioner stands for the calls of a plug-in to a cloud.
var teamFiles = map[string]string{
	"site/index.html":  "shop\n",
	"chart/Chart.yaml": "{apiVersion: v2, name: shop, version: 1.0.0}\n",
	"chart/templates/shop.yaml": `apiVersion: v1
kind: ConfigMap
metadata: {name: shop}
data: {version: "{{ .Values.version }}"}
{{- if hasSuffix "-unready" .Values.version }}
---
apiVersion: v1
kind: Pod
metadata: {name: shop}
spec: {containers: [{name: shop, image: shop}]}
{{- end }}
`,
	"main.tf": `terraform {
  backend "http" {
    address        = "https://` + stateHost + `/prod"
    lock_address   = "https://` + stateHost + `/prod"
    unlock_address = "https://` + stateHost + `/prod"
  }
}
variable "release" {}
resource "terraform_data" "network" { triggers_replace = var.release }
resource "terraform_data" "server" {
  triggers_replace = [var.release, terraform_data.network.id]
  provisioner "local-exec" { command = "curl -sSf -d ${var.release} https://api.example.com/servers" }
}
`,
	".config/rclone/rclone.conf": "[store]\ntype = s3\nprovider = Minio\nenv_auth = true\nendpoint = https://s3.example.com\n",
}

const teamSetup = `git init -q shop
git -C shop -c user.name=ci -c user.email=ci@example.com commit -q --allow-empty -m first
kubectl config set-cluster prod --server https://kube.example.com:6443 --certificate-authority ` + companyCA + ` --embed-certs
kubectl config set-credentials ci --token dummy
kubectl config set-context prod --cluster prod --user ci
kubectl config use-context prod
kubectl create deployment worker --image registry.example.com/worker:v40`

func (m *machine) prepareTools() {
	for name, text := range teamFiles {
		m.writeFile(name, text)
	}
	for _, tool := range scriptTools() {
		if tool.text != "" {
			m.writeFile(tool.script, joinLines("#!/bin/sh", "set -eu", tool.text, ""))
		}
		script := poll.ReadText(filepath.Join(m.work, tool.script))
		require.NotEmpty(m.t, script, "the examples have no %s", tool.script)
		require.NotRegexp(m.t, `(?i)forgeyard|proxy`, script)
	}
	m.runShell(teamSetup)
}
