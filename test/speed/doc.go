// Package speed has the benchmarks of `make bench` and `make bench-long`. `make test` runs only the tests of their helpers.
//
// Each part is a test that starts real processes, measures, and writes its table to docs/internals/performance.md. The page's headline, its
// chart and the figures in README.md are derived from those tables (headline_test.go). The script peers installs the other programs.
package speed
