package gate

// A section that does not exist (DESIGN 12).
// A rule that does not exist, after one that does (DESIGN 4.1, 4.9).
// A rule under a topic (DESIGN 3, Session 8-9).
// A topic that does not exist (DESIGN
// 3, Lease), over two lines.
// A field case (FC-99).
// In the names of tests: TestFC98_Held, TestTrap07_Held.
// No number at all: DESIGN says so.
//
// All of these exist (DESIGN section 4; DESIGN 3 and 4; DESIGN 3,
// Session 8; DESIGN 4.1, FC-02; Trap 2; RFC 9110; FC-03).
