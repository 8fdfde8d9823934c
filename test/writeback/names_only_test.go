package writeback

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/test/standin"
)

func TestNamesCostNoRequestForEachFile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const files = 1100 // more than a page
		bucket := standin.New(standin.Store("amazon"))
		a, b := newHost(t, bucket, false), newHost(t, bucket, false)
		a.did(a.symlink("0", "/link"), a.stream("large", make([]byte, 5000)))
		for i := range files - 2 {
			bucket.Put(fmt.Sprint(i), nil)
		}
		names := func(when string, want int) map[string]int64 {
			t.Helper()
			ids, heads := map[string]int64{}, bucket.Asked(standin.Head)
			for info, err := range b.fs.List(wire.AskNamesOnly(b.ctx), "/", client.StatOptions{}) {
				if ids[info.Name] = info.ID; err != nil {
					t.Fatalf("%s: %v", when, err)
				}
			}
			if heads = bucket.Asked(standin.Head) - heads; len(ids) != want || heads > 0 {
				t.Errorf("%s: %d names by %d HEADs, want %d by none", when, len(ids), heads, want)
			}
			return ids
		}
		if ids := names("at first", files); ids["link"] != wire.UntypedName || ids["large"] != wire.TypedName {
			t.Errorf("the link has id %d, and the large file %d", ids["link"], ids["large"])
		}
		lists := bucket.Asked(standin.List)
		if names("again", files); bucket.Asked(standin.List) != lists {
			t.Error("the names are not cached")
		}
		b.did(b.fs.Remove(b.ctx, "/7", client.RemoveOptions{}))
		names("after a removal", files-1)
		time.Sleep(2 * time.Minute)
		bucket.Refuse = func(standin.Request) *standin.Refusal {
			return &standin.Refusal{Status: http.StatusInternalServerError, Code: "InternalError"}
		}
		names("in an outage", files-1)
		time.Sleep(2 * time.Minute)
		bucket.Refuse = nil
		for i := range 40 {
			if _, err := b.fs.Stat(b.ctx, fmt.Sprint("/", 100+i), client.StatOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		if ids := names("after many lookups", files-1); ids["link"] <= 0 || b.listed("/")["link"].Symlink != "0" {
			t.Error("the directory has not been loaded with its link")
		}
	})
}

// A directory of which only the names were listed gets a new time when they differ from the last ones, and only then.
func TestTimeOfADirectoryThatIsNotLoaded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bucket := standin.New(standin.Store("amazon"))
		a, b := newHost(t, bucket, false), newHost(t, bucket, false)
		a.did(a.fs.Mkdir(a.ctx, "/d", client.MkdirOptions{}), a.symlink("0", "/d/link")) // so files may have attributes
		for i := range 300 {
			bucket.Put(fmt.Sprint("d/", i), nil)
		}
		var last time.Time
		look := func(when string, moves bool) {
			t.Helper()
			time.Sleep(2 * time.Minute)
			for _, err := range b.fs.List(wire.AskNamesOnly(b.ctx), "/d", client.StatOptions{}) {
				b.did(err)
			}
			info, err := b.fs.Stat(b.ctx, "/d", client.StatOptions{})
			if b.did(err); !info.Modified.Equal(last) != moves {
				t.Errorf("%s: the time has gone from %v to %v", when, last, info.Modified)
			}
			last = info.Modified
		}
		look("at first", true)
		look("again", false)
		bucket.Put("d/new", nil)
		look("with a new name", true)
		look("with it again", false)
		bucket.Delete("d/7")
		look("without a name", true)

		last = time.Unix(1e9, 0)
		b.did(b.fs.Remove(b.ctx, "/d/8", client.RemoveOptions{}), b.fs.SetAttributes(b.ctx, "/d", client.Attributes{Modified: new(last)}))
		look("after an own change and utime", false)

		bucket.Put("d/looked up", nil)
		_, err := b.fs.Stat(b.ctx, "/d/looked up", client.StatOptions{})
		b.did(err)
		look("after a lookup", true)
	})
}
