// Package draw turns a seed into a story of five minutes, or into one of two sites and ten minutes.
//
// Each story has its own mix: a few scopes, a few habits of its jobs, and a few kinds of faults. Most
// faults strike where a job starts or ends, or where another fault has just struck. Every story stays
// inside the assumptions of docs/reference/guarantees.md.
//
// Every seed can draw every feature, and no test relies on the story of a seed. A history that has to
// stay is saved as a story.
package draw
