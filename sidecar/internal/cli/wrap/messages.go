package wrap

// QueueMessages returns a function that calls say in the background, and one that waits until all is
// said. Standard error can block for ever, behind a pager or after Ctrl-S, and that must not delay a
// signal to the command. What is said beyond mostQueued meanwhile is dropped.
func QueueMessages(say func(string, ...any)) (queued func(string, ...any), flush func()) {
	const mostQueued = 100
	queue, done := make(chan func(), mostQueued), make(chan struct{})
	go func() {
		for message := <-queue; message != nil; message = <-queue {
			message()
		}
		close(done)
	}()
	queued = func(format string, args ...any) {
		select {
		case queue <- func() { say(format, args...) }:
		default:
		}
	}
	return queued, func() {
		queue <- nil
		<-done
	}
}
