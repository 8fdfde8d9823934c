package blockcache

import (
	"testing"

	"goosefs/blockcache/pack"
	"goosefs/test/wait"
)

func TestALargeSharedIndexServesWhileItIsFilled(t *testing.T) {
	var x sharedIndex
	defer x.close()
	goOn := make(chan struct{})
	f, err := x.open(sharedAtOnce+1, func(yield func(packedFile) bool) {
		<-goOn
		yield(packedFile{id: 1, at: pack.Extent{At: pageSize}})
	})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	x.update(2, pack.Extent{At: 2 * pageSize}, true)
	if at, err := pack.Lookup(f, x.size, 2); at != 2*pageSize {
		t.Errorf("a file that a reader has asked for is at %d: %v", at, err)
	}
	close(goOn)
	wait.Until(t, "the other file is entered", func() bool {
		at, _ := pack.Lookup(f, x.size, 1)
		return at == pageSize
	})
}
