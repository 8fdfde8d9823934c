// Package speed has the benchmarks of `make bench`, which calls the script run. `make test` runs only the tests of their helpers.
//
// Each part is a test that starts real processes, measures, and writes its table to docs/internals/performance.md. The page's headline, its
// chart and the figures in README.md are derived from those tables (headline_test.go). The script peers installs the other programs.
//
// The parts about scale run only when they are named:
//
//	make bench PARTS="HugeFolder Memory"    some fifteen minutes
//	make bench PARTS=Transfers              objects of 1 GiB on a local S3 server, by minio-go and through goosefs
//
// These print their results, for the number of names or files in -objects. Run make build first:
//
//	go test ./test/speed -timeout 0 -v -run 'Bucket$|Million' -args -- -program $PWD/goosefs -objects 1000000
//	go test ./test/speed -timeout 0 -v -run FullDisk -args -- -program $PWD/goosefs -objects 300000
package speed
