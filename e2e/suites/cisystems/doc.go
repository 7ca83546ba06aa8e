// Package cisystems converts configurations of five CI systems, loads each policy into a real
// authority, and runs the printed steps as the system would.
//
// The CI systems themselves do not run. The tests set their variables, and replace their
// expressions by values.
package cisystems
