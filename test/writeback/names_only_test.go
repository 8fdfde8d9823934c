package writeback

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/client"
	"goosefs/internal/namesonly"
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
			for info, err := range b.fs.List(namesonly.Ask(b.ctx), "/", client.StatOptions{}) {
				if ids[info.Name] = info.ID; err != nil {
					t.Fatalf("%s: %v", when, err)
				}
			}
			if heads = bucket.Asked(standin.Head) - heads; len(ids) != want || heads > 0 {
				t.Errorf("%s: %d names by %d HEADs, want %d by none", when, len(ids), heads, want)
			}
			return ids
		}
		if ids := names("at first", files); ids["link"] != namesonly.Untyped || ids["large"] != namesonly.Typed {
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
