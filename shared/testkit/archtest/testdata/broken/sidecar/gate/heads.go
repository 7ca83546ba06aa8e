package gate

func hideSteps(n, m int, err error, step func() error) {
	if n = 1; m > 0 {
	}
	if n++; n > 0 {
	}
	if closeErr := step(); err == nil {
	}
	if n, err = 0, step(); err != nil {
	}
	switch n = m; n {
	}
}

func testResults(err error, step func() error) {
	if err = step(); err != nil {
	}
	if failure := step(); failure != nil {
	}
	switch failure := step(); {
	case failure != nil:
		switch next := step(); next {
		}
	}
}
