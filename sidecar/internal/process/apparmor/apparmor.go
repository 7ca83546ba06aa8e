package apparmor

import (
	"os"
	"runtime"
	"strings"
)

// shippedLabel is how the kernel shows the name and the mode of our profile.
const shippedLabel = "forgeyard (unconfined)"

// The first file exists from Linux 5.8 on. The second one belongs to whichever security module is active.
const (
	labelFile       = "/proc/thread-self/attr/apparmor/current"
	sharedLabelFile = "/proc/thread-self/attr/current"
)

// LeaveProfile makes the calling thread unconfined if it has our label. The goroutine then keeps that thread for
// good, so that no other goroutine runs without the label. If the kernel refuses, the thread keeps the label.
func LeaveProfile() {
	runtime.LockOSThread()
	file, hasProfile := hasShippedProfile(os.ReadFile)
	if !hasProfile {
		runtime.UnlockOSThread()
		return
	}
	_ = os.WriteFile(file, []byte("changeprofile unconfined"), 0) // most programs work under either label
}

// CallUnconfined calls f on a thread that does not have our label, and waits for it.
func CallUnconfined(f func()) {
	runtime.LockOSThread() // the file is that of the thread which opens it
	_, hasProfile := hasShippedProfile(os.ReadFile)
	runtime.UnlockOSThread()
	if !hasProfile {
		f()
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		LeaveProfile()
		f()
	}()
	<-done
}

// ReadLabel returns the security labels of the process with this folder in /proc. It is the same for all profiles that
// restrict nothing, such as ours.
func ReadLabel(proc string) (labels string) {
	for _, file := range []string{"/attr/apparmor/current", "/attr/current"} {
		text, _ := os.ReadFile(proc + file) // it fails without that security module
		label := strings.TrimSpace(string(text))
		if strings.HasSuffix(label, " (unconfined)") {
			label = "unconfined"
		}
		labels += label + " "
	}
	return labels
}

// hasShippedProfile also returns the file that has the label of this thread.
func hasShippedProfile(read func(file string) ([]byte, error)) (file string, _ bool) {
	file = labelFile
	label, err := read(file)
	if os.IsNotExist(err) {
		file = sharedLabelFile
		label, _ = read(file) // it fails without a security module
	}
	return file, strings.TrimSpace(string(label)) == shippedLabel
}
