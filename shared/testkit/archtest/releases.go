package archtest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const releaseList = "shared/host/buildinfo/releases.txt"

var (
	listedRelease = regexp.MustCompile(`(?m)^(\d+\.\d+)\.\d+`)
	// peerMark begins a comment on code that calls a program of that release. The code ends with it.
	peerMark = regexp.MustCompile(`\bPeer (\d+\.\d+):`)
	// releaseMark also matches the marks of code that stays: it reads stored data.
	releaseMark = regexp.MustCompile(`\b(Peer|Data) \d+\.\d+:`)
	oldProgram  = regexp.MustCompile(`(?i)\b(old|older|earlier) (sidecar|authorit(y|ies)|replica|client|program|peer|release|version)s?\b`)
	// releaseNumber also matches a figure, as in "a share of 0.25 s".
	releaseNumber = regexp.MustCompile(`(?i)\b(?:of|before|since|until|release) (\d+\.\d+)\b[^.\d]`)
)

// checkOldReleasesAreNamed requires a mark in each comment of the product that speaks of an old release.
// It rejects the mark of a peer that is older than the release before this one.
func checkOldReleasesAreNamed(t *Tree) []string {
	releases, err := t.listReleases()
	if err != nil {
		return []string{err.Error()}
	}
	called := releases[max(0, len(releases)-2):]
	out := t.findUnmarkedComments(releases)
	err = t.walkTextFiles(func(path, text string) {
		for _, m := range peerMark.FindAllStringSubmatchIndex(text, -1) {
			release := text[m[2]:m[3]]
			if slices.Contains(called, release) {
				continue
			}
			line := 1 + strings.Count(text[:m[0]], "\n")
			out = append(out, fmt.Sprintf("%s:%d: is for a peer of %s, which we no longer call; delete that code", path, line, release))
		}
	})
	if err != nil {
		out = append(out, err.Error())
	}
	return out
}

// listReleases returns numbers such as 0.5, the oldest first. The last one is that of this tree.
func (t *Tree) listReleases() ([]string, error) {
	text, err := os.ReadFile(filepath.Join(t.root, releaseList))
	if err != nil {
		return nil, fmt.Errorf("read the releases: %w", err)
	}
	var all []string
	for _, m := range listedRelease.FindAllStringSubmatch(string(text), -1) {
		all = append(all, m[1])
	}
	return slices.Compact(all), nil
}

func (t *Tree) findUnmarkedComments(releases []string) []string {
	var out []string
	for _, p := range t.Packages {
		if p.isTestHarness() {
			continue
		}
		for f := range p.eachSourceFile {
			for _, comment := range f.Syntax.Comments {
				text := strings.Join(strings.Fields(comment.Text()), " ") + " "
				if mentionsOldRelease(text, releases) && !releaseMark.MatchString(text) {
					out = append(out, t.formatPosition(f, comment)+": does not name its release with Peer or Data")
				}
			}
		}
	}
	return out
}

func mentionsOldRelease(comment string, releases []string) bool {
	for _, m := range releaseNumber.FindAllStringSubmatch(comment, -1) {
		if slices.Contains(releases, m[1]) {
			return true
		}
	}
	return oldProgram.MatchString(comment)
}
