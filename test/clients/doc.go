// Package clients has GooseFS's own clients, unmodified, use a cluster of real processes: the Python package in python, the Rust
// crate and Apache OpenDAL in rust. test/tools/clients installs them, with the versions that are written there; make test STEPS=test-clients does
// both. Where the cluster is their programs read from variables (python/support.py).
//
// TestS3 has the S3 clients of s3 use proxies.
//
// The tests whose names begin with TestHadoop are those of make test STEPS=test-hadoop. Their programs are in java, and use the jar of packaging/hadoop.
package clients
