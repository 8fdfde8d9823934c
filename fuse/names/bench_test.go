package names

import "testing"

// BenchmarkFind looks up the names of a large directory, as each open of a listed file does.
func BenchmarkFind(b *testing.B) {
	table, in, files := New(1<<30), Dir{"/data/train", 1}, someFiles("/data/train", 100_000)
	table.keep(in, Complete, files...)
	for i := 0; b.Loop(); i += 7919 {
		if table.Find(in, files[i%len(files)].Name).State != Present {
			b.Fatal("it is not found")
		}
	}
}
