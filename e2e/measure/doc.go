// Package measure reads what processes use, for benchmarks: processor time, memory, metrics and
// profiles. It also computes percentiles and prints Markdown tables.
//
// Processor time comes from the kernel's clock of each process, in nanoseconds
// (TestProcessorTimeIsFinerThanClockTicks). It includes the children of a process, also those that
// have ended (TestTreeTimeKeepsTheTimeOfAChildThatEnded). It works on Linux only.
package measure
