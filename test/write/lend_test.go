package write

import (
	"testing"

	"goosefs/client"
	"goosefs/draft"
	"goosefs/roles/rolestest"
)

// The worker on the writer's host gets all of a file. Others get what it has no room for, or takes along when it dies.
func TestWorkerOnThisHostGetsTheFile(t *testing.T) {
	t.Parallel()
	for what, test := range map[string]struct {
		length    int64
		dies, all bool
	}{
		"short": {length: 100, all: true}, "whole blocks": {length: 8 * mib, all: true}, "long": {length: 12*mib + 5, all: true},
		"full": {length: 24 * mib}, "dies": {length: 12 * mib, dies: true},
	} {
		t.Run(what, func(t *testing.T) {
			c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 3, BlockSize: mib, Quota: 16 * mib})
			f, data := c.ClientOn(0), randomBytes(1, test.length)
			d, err := draft.New(f, draft.Options{Type: client.MustCache}).Create(t.Context(), "/f", 0)
			for at := 0; at < len(data) && err == nil; at += mib {
				_, err = d.WriteAt(data[at:min(len(data), at+mib)], int64(at))
			}
			if err != nil {
				t.Fatal(err)
			}
			defer d.Close()
			if test.dies {
				stopHolder(t, c)
			}
			if err := d.Publish(t.Context(), "/f"); err != nil {
				t.Fatal(err)
			}
			all := true
			for _, b := range stat(t, f, "/f").Blocks {
				all = all && b.Locations[0].Host == rolestest.WorkerName(0)
			}
			if all != test.all {
				t.Errorf("all blocks are on the writer's host: %t", all)
			}
			same(t, c.Client(), "/f", data)
		})
	}
}
