package master_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/test/need"
	"goosefs/test/rolestest"
)

// While a file moves between both ends of a directory of several pages, every listing has it once: the leader's, that of
// any master, and one that asks the under file system first. Time is simulated: a follower that a busy host delays would refuse to answer.
func TestListingsAreOfOneState(t *testing.T) {
	need.Long(t, "uses much processor time")
	t.Parallel()
	synctest.Test(t, listWhileAFileMoves)
}

func listWhileAFileMoves(t *testing.T) {
	c := rolestest.Start(t, rolestest.Options{Workers: 1, Simulated: true})
	for i := range 2500 {
		write(t, c, fmt.Sprintf("d/m%04d", i), nil)
	}
	f := c.Client()
	if _, err := f.Create(t.Context(), "/d/a", client.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	moves, ends := 0, [2]string{"/d/a", "/d/z"}
	move := func(listed *atomic.Bool) {
		for last := moves + 10000; moves < last && !listed.Load(); moves++ { // no time passes until it stops
			if err := f.Rename(t.Context(), ends[moves%2], ends[1-moves%2]); err != nil {
				t.Error(err)
				return
			}
		}
	}
	throughClient := func(o client.StatOptions) func(ctx context.Context) ([]string, error) {
		return func(ctx context.Context) (names []string, err error) {
			for i, err := range f.List(ctx, "/d", o) {
				if err != nil {
					return nil, err
				}
				names = append(names, i.Name)
			}
			return names, nil
		}
	}
	looks := map[string]func(context.Context) ([]string, error){
		"leader": throughClient(client.StatOptions{}),
		"sync":   throughClient(client.StatOptions{Sync: true}),
	}
	for i := range c.Masters {
		master := pb.NewFileSystemMasterClientServiceClient(c.Conn(i))
		looks[fmt.Sprint("master ", i)] = func(ctx context.Context) ([]string, error) {
			return listKnown(wire.Known(ctx), master, "/d")
		}
	}
	_, err := looks["leader"](t.Context()) // now any master knows
	must(t, err)
	for range 15 {
		for who, look := range looks {
			var listed atomic.Bool
			var mover sync.WaitGroup
			mover.Go(func() { move(&listed) })
			names, err := look(t.Context())
			listed.Store(true)
			mover.Wait()
			must(t, err)
			if len(names) != 2501 || slices.Contains(names, "a") == slices.Contains(names, "z") || !slices.IsSorted(names) {
				t.Errorf("%s: %d names, a %v, z %v", who, len(names), slices.Contains(names, "a"), slices.Contains(names, "z"))
			}
		}
	}
	if moves < 15 {
		t.Errorf("the file has moved only %d times", moves)
	}
}
