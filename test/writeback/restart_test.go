package writeback

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/standin"
	"goosefs/ufs"
	"goosefs/ufs/object"
)

// A large file is written while the store refuses one kind of request, a number of times.
func TestFailuresOfAnUpload(t *testing.T) {
	t.Parallel()
	const always = 1 << 30
	for _, test := range []struct {
		op      standin.Op
		refusal standin.Refusal
		times   int32
		parked  bool
		uploads int // at most
	}{
		{standin.Complete, standin.Refusal{Status: http.StatusConflict, Code: "ConditionalRequestConflict"}, 1, false, 2},
		{standin.Complete, standin.Refusal{Status: http.StatusBadRequest, Code: "InvalidPart"}, always, true, 3},
		{standin.Complete, standin.Refusal{Status: http.StatusBadRequest, Code: "InvalidRequest"}, always, true, 2},
		{standin.Part, standin.Refusal{Status: http.StatusBadRequest, Code: "ExpiredToken"}, always, false, always},
		{standin.Part, standin.Refusal{Status: http.StatusBadRequest, Code: "KMS.DisabledException"}, always, true, always},
	} {
		t.Run(fmt.Sprint(test.op, " ", test.refusal.Code), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var refused atomic.Int32
				b := standin.New(standin.Store("amazon"))
				b.Refuse = func(r standin.Request) *standin.Refusal {
					if r.Op == test.op && refused.Add(1) <= test.times {
						return &test.refusal
					}
					return nil
				}
				cluster := rolestest.Start(t, rolestest.Options{
					Simulated: true, Masters: 1, Workers: 1, Root: "mem://store", BlockSize: 1 << 20,
					OpenUFS: func(string, map[string]string) (ufs.UFS, string, error) {
						opt := standInOptions("amazon", b)
						opt.CRC32C = false // whose test takes an upload
						u, err := object.New(opt)
						return u, "s3", err
					},
				})
				fs := cluster.ClientOn(0, func(c *client.Config) { c.Node, c.NoShortCircuit = "", true })
				a := &actor{fs: fs, ctx: t.Context(), kind: client.AsyncThrough}
				if err := a.stream("f", bytesOf(1, large)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(3 * time.Minute)
				left, err := fs.Backlog(t.Context(), "/", 10)
				if err != nil {
					t.Fatal(err)
				}
				parked, arrived := len(left.Changes) > 0 && left.Changes[0].Parked == "refused", b.Objects()["f"] != nil
				if parked != test.parked || arrived != (test.times != always) || b.Asked(standin.Begin) > test.uploads {
					t.Errorf("after %d uploads the file has arrived: %v; pending: %+v", b.Asked(standin.Begin), arrived, left.Changes)
				}
			})
		})
	}
}

// standInOptions are those of a mount with a profile, whose requests a store in memory gets.
func standInOptions(profile string, store http.RoundTripper) object.Options {
	return object.ProfileNamed(profile).Apply(object.Options{
		URI: "s3://bucket", Bucket: "bucket", Endpoint: "store.invalid", Region: "r", Plain: true, PartSize: standin.LeastPart, Transport: store,
	})
}
