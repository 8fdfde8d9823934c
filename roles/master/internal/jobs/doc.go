// Package jobs starts and runs the work that a user leaves to the cluster: to load, copy, move or persist a tree. The leader walks the
// tree with that user's rights, and gives workers orders (tree_job.go). Each kind of job has a file of its name.
package jobs
