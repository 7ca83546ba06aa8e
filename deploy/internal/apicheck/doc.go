// Command apicheck fails if a program that imports packages of a release would not compile against
// the present tree. `make api-check` runs it.
//
//	apicheck RELEASED-DIR PRESENT-DIR
//	apicheck --write FILE
//
// The second form lists the names of the present tree that a release would freeze. `make generate` runs it.
//
// Public packages hand out internal types, by an alias, a field or a result. Such a type may move
// and change its name, but its exported members are released. So types are paired by where they
// are used, and not by their names.
//
// # Guarantees
//
// TestChangesThatBreakAnImporterAreReported has a case of each:
//
//   - A package, name, method or field that is removed or changes its type is reported.
//   - So is a method that is added to an interface which others can implement.
//   - So is a struct that can no longer be compared, and a type that no longer implements an interface.
//
// Not guaranteed: the values of constants, the constraints of type parameters, struct literals
// without field names, and files of other operating systems are not compared.
package main
