// Package deploy tests what operators copy: the example configurations, and the page
// that leads from nothing to production.
package deploy
