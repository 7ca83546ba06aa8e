package clients_test

import (
	"net/http"
	"testing"
)

func TestClientsOfNpmWorkAndAreFenced(t *testing.T) { tryAll(t, npmClients()) }

func npmClients() []client {
	return []client{{
		program: program{"npm", []string{"npm"}, "npm --version"},
		server:  server{program: program{"Verdaccio", []string{"verdaccio"}, "verdaccio --version"}, profile: "npm", start: startVerdaccio},
		connect: `printf '%s\n' "registry=$FORGEYARD_URL_SERVICE/" "${FORGEYARD_URL_SERVICE#http:}/:_authToken=dummy" >"$HOME/.npmrc"`,
		prepare: `mkdir shop app; echo '{"name": "@acme/shop", "version": "1.0.0"}' >shop/package.json; echo {} >app/package.json`,
		commands: []command{
			{kind: fenced, name: "publish", script: "cd shop; npm publish", prints: "+ @acme/shop@1.0.0"},
			{kind: fenced, name: "publish --tag", prepare: "sed -i s/1.0.0/1.1.0/ shop/package.json", script: "cd shop; npm publish --tag next", prints: "+ @acme/shop@1.1.0"},
			{kind: fenced, name: "dist-tag add", script: "npm dist-tag add @acme/shop@1.0.0 stable", prints: "+stable"},
			{kind: fenced, name: "dist-tag rm", script: "npm dist-tag rm @acme/shop next", prints: "-next"},
			{kind: fenced, name: "deprecate", script: "npm deprecate @acme/shop@1.0.0 'too old'"},
			{kind: fenced, name: "unpublish", script: "npm unpublish @acme/shop@1.1.0", prints: "- @acme/shop@1.1.0"},
			{kind: unfenced, name: "view", script: "npm view @acme/shop@stable deprecated", prints: "too old"},
			{kind: unfenced, name: "install", script: "cd app; rm -rf node_modules; npm install --no-save @acme/shop", prints: "added 1 package"},
		},
	}}
}

// startVerdaccio runs a registry that knows no other one.
func startVerdaccio(s *site) http.Handler {
	address := randomLoopbackAddress()
	config := s.writeServerFile("verdaccio.yaml", joinLines(
		"storage: ./packages", "web: {enable: false}", "uplinks: {}", "auth: {htpasswd: {file: ./htpasswd}}",
		`packages: {"**": {access: $all, publish: $all, unpublish: $all}}`,
	))
	s.waitUntilReady(s.startServer("verdaccio", "--config", config, "--listen", address), "http://"+address+"/-/ping", nil)
	return passTo("http", address)
}
