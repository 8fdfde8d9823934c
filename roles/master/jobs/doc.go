// Package jobs starts and runs the work that a user leaves to the cluster: to load, copy, move or persist a tree. The leader walks the
// tree with that user's rights, and gives workers orders (tree_job.go). Each kind of job has a file of its name.
//
// Where does a job resume? After its cursor: the path up to which all files are done. The leader walks the tree in order and logs the
// cursor every 2 s. A new leader starts its walk there (tree_job.go, metastore/advance_job.go).
package jobs
