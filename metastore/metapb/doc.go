// Package metapb is the generated code of the metastore's commands and records.
package metapb
