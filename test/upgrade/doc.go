// Package upgrade tests the two promises in docs/operate/upgrading.md: what users have stored opens
// in every later version, and a program that follows the documentation keeps working.
//
//   - recordings_test.go resumes the buckets of earlier versions in cmd/sabot/testdata/recorded.
//   - schema_test.go fails if a stored field changes while the format stays the same.
//   - names_test.go and programs_test.go hold the code to the documentation of the last release.
//   - Package servers upgrades jobs that depend on real servers, whose state cannot be recorded.
//
// Each test that runs the examples of a page, as in test/docs, also runs the examples of the last
// release. Package internal/testutil/released says how to declare an exception.
package upgrade
