// Package monitoring tests what watches an authority: the doctor on real processes, the page of
// the metrics, the alert rules, the dashboards and webhooks. It has only tests.
//
// To read what the doctor says about each planted fault:
//
//	go test -v -run TestTheDoctorFinds ./e2e/suites/monitoring
//
// To see the alerts about devices with the times of the shipped rules, which takes a quarter of an hour:
//
//	go test -v -timeout 30m -run TestPrometheus_NamesEachDevice ./e2e/suites/monitoring -shipped-times
//
// Not guaranteed: how Grafana draws a dashboard. Only its queries are checked.
package monitoring
