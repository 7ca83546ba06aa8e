// Package picture draws the pictures of the dashboard as SVG. Positions are in percent, so a
// picture stretches without a script or a style attribute, which the Content-Security-Policy
// forbids. Each picture is hidden from screen readers: the text beside it says the same.
//
// Labels are escaped (TestALabelStaysText). Class names are not: they must be constants.
//
// To test it:
//
//	make e2e PKG=./e2e/suites/dashboard
package picture
