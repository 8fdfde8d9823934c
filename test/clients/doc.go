// Package clients has GooseFS's own clients, unmodified, use a cluster of real processes: the Python package in python, the Rust
// crate and Apache OpenDAL in rust. test/tools/clients installs them, with the versions that are written there. Their programs find the
// cluster by environment variables (python/support.py). TestS3 has the S3 clients of s3 use proxies.
//
// The tests whose names begin with TestHadoop run the programs in java, which use the jar of packaging/hadoop.
//
//	make test STEPS=test-clients
//	make test STEPS=test-hadoop
package clients
