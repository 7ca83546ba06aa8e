// Package timetext parses time input. It reads times and durations as users type them: "1h30", "6pm",
// "yesterday 18:00", "24 Dec noon Europe/Berlin". Next reads the start or end of something planned,
// Last the bound of a search in the past, and Duration a length of time. NextEnd, LastStart and
// LastEnd read one end of a range together with the other. The caller provides the present time, and
// its location is that of a text without a zone.
//
// Guarantees:
//   - Every word counts, or the text is refused (TestTimesToCome, TestTimesThatHavePassed, TestDurations).
//   - A text with two readings is refused with both (TestTwoReadingsAreRefusedWithBoth). So is a
//     time that a change of the clocks repeats or skips (TestChangesOfTheClocks).
//   - What the programs print is read as the same time (TestWhatIsPrintedCanBeTyped).
//
// Not guaranteed: other languages than English. A day is 24 hours in a duration, also when the clocks
// change. Names of zones need the zone database of the machine, or time/tzdata in the program.
package timetext
