// Package pyclient installs the Python client with pip, for a test in a folder of e2e/suites.
package pyclient
