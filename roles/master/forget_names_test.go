package master_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/roles/master"
	"goosefs/test/mem"
	"goosefs/ufs"
)

// forgetful is a master over a bucket with a limit of names, in simulated time.
func forgetful(t *testing.T, dirs, each int, limit int64) *lone {
	bucket := mem.Bucket{UFS: mem.New()}
	for i := range dirs * each {
		bucket.Put(fmt.Sprintf("d%d/f%d", i/each, i%each), make([]byte, i%7))
	}
	return alone(t, func(o *master.Options) {
		o.NamesMax, o.NamesUnused, o.TTLEvery, o.FollowInterval = limit, time.Hour, time.Minute, -1
		o.Election, o.Heartbeat = 10*time.Second, 5*time.Second
	}, map[string]ufs.UFS{"mem://root": bucket})
}

func TestWalkOfTenTimesTheLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const limit, each = 4000, 200
		l := forgetful(t, 10*limit/each, each, limit)
		var atLimit int64
		for i := range 10 * limit / each {
			if got := names(t, l.FS, fmt.Sprint("/d", i), false); len(got) != each {
				t.Fatalf("/d%d has %d names", i, len(got))
			}
			if time.Sleep(4 * time.Second); (i+1)*each == limit {
				atLimit = l.Master.Stats().DatabaseBytes
			}
		}
		stats := l.Master.Stats()
		t.Logf("%d bytes at the limit, %d in the end", atLimit, stats.DatabaseBytes)
		if stats.DatabaseBytes > atLimit*3/2 || stats.Files > limit+2*each {
			t.Errorf("%d files are left", stats.Files)
		}
	})
}

func TestUnusedNamesAreForgotten(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := forgetful(t, 3, 10, -1)
		below(t, l.FS, "/", client.StatOptions{})
		must(t, l.FS.ChangeSettings(t.Context(), "/d1", client.SettingsChange{Quota: new(int64(1000))}))
		id := stat(t, l.FS, "/d0/f0").ID
		for range 3 {
			time.Sleep(21 * time.Minute)
			if stat(t, l.FS, "/d0/f0").ID != id {
				t.Fatal("a name in use was forgotten")
			}
		}
		if files := l.Master.Stats().Files; files != 20 {
			t.Errorf("%d files, want those in use and those under the quota", files)
		}
	})
}

// The same calls go to a master that forgets all it can, and to one that forgets nothing.
func TestForgettingIsInvisible(t *testing.T) {
	t.Parallel()
	run := func(seed uint64, limit int64) (seen []string, ids int64) {
		synctest.Test(t, func(t *testing.T) {
			l, dice, ctx := forgetful(t, 6, 6, limit), rand.New(rand.NewPCG(seed, 2)), t.Context()
			show := func(i client.Info, err error) {
				if i.Dir {
					i.Modified = time.Time{}
				} // a bucket has none
				seen = append(seen, fmt.Sprint(i.Path, i.Dir, i.Length, i.Mode, i.Owner, i.Group, i.Modified.Unix(), err))
			}
			for range 60 {
				dir := fmt.Sprint("/d", dice.IntN(7))
				p := fmt.Sprint(dir, "/f", dice.IntN(8))
				var err error
				switch dice.IntN(12) {
				case 0:
					err = l.SetAttributes(ctx, p, client.Attributes{Owner: new("ann"), Mode: new(uint32(0o600))})
				case 1:
					err = l.SetAttributes(ctx, dir, client.Attributes{Group: new("ml"), Recursive: true})
				case 2:
					err = l.Rename(ctx, p, fmt.Sprint("/d", dice.IntN(7), "/f", dice.IntN(8)))
				case 3:
					err = l.Remove(ctx, p, client.RemoveOptions{})
				case 4:
					err = l.Remove(ctx, dir, client.RemoveOptions{Recursive: dice.IntN(3) == 0})
				case 5:
					err = l.Mkdir(ctx, p, client.MkdirOptions{})
				case 6, 7:
					show(l.Stat(ctx, p, client.StatOptions{}))
				default:
					for info, err := range l.List(ctx, dir, client.StatOptions{}) {
						show(info, err)
					}
				}
				seen = append(seen, fmt.Sprint(err))
				time.Sleep(time.Duration(dice.IntN(40)) * time.Second)
			}
			ids = l.Master.Stats().NextContainer
		})
		return seen, ids
	}
	for seed := range uint64(3) {
		got, reloaded := run(seed, 1)
		want, loaded := run(seed, -1)
		if !slices.Equal(got, want) || reloaded <= loaded {
			t.Errorf("seed %d, with %d names loaded again:\n%q\nwant\n%q", seed, reloaded-loaded, got, want)
		}
	}
}
