package core

import "testing"

func TestAsyncFilesForgetTheOldest(t *testing.T) {
	var files asyncFiles
	for id := range int64(2*maxAsyncFiles + 1) {
		files.add(id)
	}
	files.remove(maxAsyncFiles + 1)
	for id, want := range map[int64]bool{0: false, maxAsyncFiles: true, maxAsyncFiles + 1: false, 2 * maxAsyncFiles: true} {
		if files.has(id) != want {
			t.Errorf("has(%d) is not %t", id, want)
		}
	}
}
