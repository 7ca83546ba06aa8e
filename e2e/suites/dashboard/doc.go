// Package dashboard tests the pages of a running authority with real sidecars and jobs: in headless
// Chromium, without JavaScript, and beside 2,000 nodes.
//
// The tests in Chromium need it and Node.js; `make browser` installs the rest. They write their
// screenshots to bin/screenshots.
package dashboard
