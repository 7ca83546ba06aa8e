package dashboard_test

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/transport/identity"
)

const screenshots = "../../../bin/screenshots"

// browser is Chromium, driven by browser/drive.js.
type browser struct {
	t   *testing.T
	in  *json.Encoder
	out *json.Decoder
}

// findChromium returns the program. Where something is missing, it skips the test, or fails it in CI.
func findChromium(t *testing.T) string {
	t.Helper()
	_, node := exec.LookPath("node")
	_, modules := os.Stat("browser/node_modules/playwright-core")
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil && node == nil && modules == nil {
			return path
		}
	}
	const missing = "needs Chromium, Node.js and the packages that `make browser` installs"
	require.Empty(t, os.Getenv("CI"), missing)
	t.Skip(missing)
	return ""
}

// serverKeyPair returns the files of the authority's certificate.
func (s *stack) serverKeyPair() (cert, key string) {
	dir := filepath.Dir(s.Authority.CA)
	return filepath.Join(dir, "server.pem"), filepath.Join(dir, "server-key.pem")
}

// newBrowser trusts the key of the authority's certificate, and no other that it does not know.
func newBrowser(t *testing.T, program string, s *stack) *browser {
	t.Helper()
	server, err := identity.LoadPair(s.serverKeyPair())
	require.NoError(t, err)
	key := sha256.Sum256(server.Leaf.RawSubjectPublicKeyInfo)
	cmd := exec.Command("node", "browser/drive.js", program, cmp.Or(s.proxyURL, "https://"+s.Authority.OperatorAPI), base64.StdEncoding.EncodeToString(key[:]))
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		in.Close()
		assert.NoError(t, cmd.Wait())
	})
	return &browser{t: t, in: json.NewEncoder(in), out: json.NewDecoder(out)}
}

// runStep runs one step of drive.js.
func (b *browser) runStep(step ...any) string {
	b.t.Helper()
	require.NoError(b.t, b.in.Encode(step))
	var answer struct{ Value, Error string }
	require.NoError(b.t, b.out.Decode(&answer))
	require.Empty(b.t, answer.Error, "%v", step)
	return answer.Value
}

func (b *browser) signIn(token string) {
	b.t.Helper()
	b.runStep("fill", "Token", token)
	b.runStep("click", "Sign in")
	b.runStep("see", "What the marks mean")
}

// checkPage waits for a text, and then demands a page without faults.
func (b *browser) checkPage(name, text string) {
	b.t.Helper()
	b.runStep("see", text)
	assert.Empty(b.t, b.runStep("check", filepath.Join(screenshots, name)), name)
}

func (b *browser) visitPage(path, name, text string) {
	b.t.Helper()
	b.runStep("open", path)
	b.checkPage(name, text)
}

// checkErrorPage is checkPage for a page whose status is an error, which Chromium writes to the console.
func (b *browser) checkErrorPage(name, text, status string) {
	b.t.Helper()
	b.runStep("see", text)
	assert.Regexp(b.t, `^(\S+ Failed to load resource: the server responded with a status of `+status+` \(\)\n?)+$`, b.runStep("check", filepath.Join(screenshots, name)), name)
}

// readPart returns the text of a part of the page that follows changes.
func (b *browser) readPart(name string) string {
	b.t.Helper()
	return b.runStep("run", `document.querySelector("[data-live=`+name+`]").innerText`)
}

// newSignedInBrowser returns a browser that shows the first page. device is "desktop" or "phone".
func (s *stack) newSignedInBrowser(t *testing.T, user, device string) *browser {
	t.Helper()
	b := newBrowser(t, findChromium(t), s)
	b.runStep("begin", true, device)
	b.runStep("open", "/")
	b.signIn(tokenOf(user))
	return b
}

// readPage returns the text of the page, without its frame.
func (b *browser) readPage() string {
	b.t.Helper()
	return b.runStep("run", `document.querySelector("main").innerText`)
}

// waitForMatch loads a page until its text matches, and returns that. A replica follows the store by some seconds.
func (b *browser) waitForMatch(path, pattern string) string {
	b.t.Helper()
	return b.runStep("openUntil", path, pattern)
}

// checkShownPage demands a page without faults. name is that of its screenshots.
func (b *browser) checkShownPage(name string) {
	b.t.Helper()
	assert.Empty(b.t, b.runStep("check", filepath.Join(screenshots, name)), name)
}
