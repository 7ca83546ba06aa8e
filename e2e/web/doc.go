// Package web uses the dashboard as a browser without JavaScript does: it keeps cookies, follows
// links by their text, and sends forms with their hidden fields.
package web
