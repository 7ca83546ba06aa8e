package gate

// Field case FC-02: a test names it.
// Field case FC-03: no test names it.
// Field case FC-08: a function that is no test names it.
// Proxy trap 2: Replay.
