// Package story is the language of the simulator. A story says who takes part in a history, and
// what is done to them when. It decides the whole history.
//
// A line has a time, a verb, a subject and options:
//
//	12.5s  crash a for=3s writes=2
//
// Each verb is a type of this package. The subject is its first field, and the options are the other
// fields. Names are written in lower case with hyphens: PowerCut is power-cut. An option that is left
// out is zero, and a flag has no value. Lines that start with # are comments.
//
// A printed story is parsed to the same story (TestAStoryIsReadAsItWasPrinted). Shrink leaves no line
// and no option that could be removed alone (TestShrinkKeepsOnlyWhatMatters).
package story
