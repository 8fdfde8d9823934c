// Package project tests the project as a whole: the layers of its imports, that its pages name only what exists, that commands and
// properties of the newest release are still there, and what the command line prints.
//
// The transcripts in testdata are played by real processes. To write them anew after a change of the output:
//
//	go test ./test/project ./roles/shell -rewrite
package project
