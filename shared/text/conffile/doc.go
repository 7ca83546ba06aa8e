// Package conffile reads the configuration of a daemon: defaults, then a YAML
// file, then the environment, then flags.
//
// Guarantees: a key that the program does not know is refused by its path,
// wherever it came from, so that a typo never silently becomes a default; a
// value of the wrong type is refused with path and allowed values; a problem of the
// file has its line (TestAProblemOfTheFileHasItsLine); everything that is wrong is
// reported at once, up to 50 problems (TestAFloodOfProblemsIsCutShort); a value that is
// valid and has no effect is reported apart (TestValuesWithoutEffectAreReported).
//
// Fields are named by the struct tag `config`. The environment variable of the
// field a.b_c is PREFIX_A_B_C. Package timetext reads durations, and package usertext
// whole numbers (TestANumberIsDecimal). Lists of texts in the environment are separated
// by commas. A text field keeps what was typed, also where YAML would read a number
// (TestATextStaysAsItWasTyped). A file means the same however it was saved
// (TestAFileMeansTheSameHoweverItWasSaved).
package conffile
