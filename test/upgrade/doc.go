// Package upgrade tests the two promises in docs/operate/upgrading.md: what users have stored opens
// in every later version, and a program that follows the documentation keeps working.
//
//   - recordings_test.go resumes the buckets in testdata/recorded, which earlier versions have written.
//   - schema_test.go fails if a stored field changes while the format stays the same.
//   - names_test.go and programs_test.go hold the code to the documentation of the last release.
//   - Package servers upgrades jobs that depend on real servers, whose state cannot be recorded.
//
// The tests that run the examples of a page, most of which are in test/docs, also run those of the
// last release. Package internal/testutil/released says how to declare an exception.
package upgrade
