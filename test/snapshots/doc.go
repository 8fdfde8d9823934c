// Package snapshots tests snapshots on whole clusters: over a folder, over versitygw with versioning, and over a bucket of generated keys.
package snapshots
