// Package fieldtest finds the fields of a record that a store or a conversion loses. It fills every field by
// reflection, so a new field is tested without a change here. A field that may be dropped is listed with
// its reason.
//
// Not covered: records that a store puts together itself, such as nodes. Package storetest has cases for them.
package fieldtest
