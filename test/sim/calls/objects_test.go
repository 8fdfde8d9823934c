package calls

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
	"goosefs/ufs"

	"github.com/anishathalye/porcupine"
)

// call is a request about a key. An object is known by its ETag; "" is none.
type call struct {
	kind     string // put, delete or list
	etag     string // that is put
	ifMatch  string
	ifAbsent bool
}

type answer struct {
	errno syscall.Errno
	etag  string // that is listed
}

// step is the model of one key.
func step(state, input, output any) (legal bool, next any) {
	has, c, a := state.(string), input.(call), output.(answer)
	switch {
	case c.kind == "list":
		return a == answer{etag: has}, has
	case has == "" && (c.kind == "delete" || c.ifMatch != ""):
		return a.errno == syscall.ENOENT || c.ifMatch != "" && a.errno == syscall.EALREADY, has
	case c.ifMatch != "" && c.ifMatch != has, c.ifAbsent && has != "":
		return a.errno == syscall.EALREADY, has
	}
	return a.errno == 0, c.etag
}

func (c call) do(ctx context.Context, f *client.FS, key string) (a answer, err error) {
	switch c.kind {
	case "put":
		req := &clusterpb.PutObjectRequest{Path: "/" + key, Description: &clusterpb.ObjectDescription{Etag: c.etag}, IfMatch: c.ifMatch}
		if c.ifAbsent {
			req.IfNoneMatch = "*"
		}
		var reserved client.Info
		if reserved, err = f.Reserve(ctx); err == nil {
			req.Bytes = &clusterpb.NewBytes{Id: reserved.ID, Size: int64(len(c.etag)), Content: []byte(c.etag)}
			_, err = f.PutObject(ctx, req)
		}
	case "delete":
		err = f.DeleteObject(ctx, &clusterpb.DeleteObjectRequest{Path: "/" + key, IfMatch: c.ifMatch})
	default:
		var page *clusterpb.ObjectPage
		page, err = f.ListObjects(ctx, &clusterpb.ListObjectsRequest{Path: "/", Limit: 100})
		for _, o := range page.GetObjects() {
			if o.GetKey() == key {
				a.etag = o.GetEtag()
			}
		}
	}
	a.errno = ufs.Errno(err)
	return a, err
}

func choose(dice *rand.Rand, etag, seen string) call {
	return []call{
		{kind: "put", etag: etag}, {kind: "put", etag: etag, ifAbsent: true}, {kind: "put", etag: etag, ifMatch: seen},
		{kind: "delete"}, {kind: "delete"}, {kind: "delete", ifMatch: seen}, {kind: "list"},
	}[dice.IntN(7)]
}

// raceObjects has clients put, delete and list a few keys, whose directories come and go with them. The history of each key must be
// linearizable, and in the end the bucket must have what is listed.
func (w world) raceObjects(t *testing.T) {
	keys := []string{"b/d/x", "b/d/e/y", "b/d/e/z"}
	must(t, w.Client().Mkdir(t.Context(), "/b", client.MkdirOptions{}))
	var clock atomic.Int64
	var mu sync.Mutex
	history := map[string][]porcupine.Operation{}
	record := func(f *client.FS, key string, c call) answer {
		began := clock.Add(1)
		a, err := c.do(t.Context(), f, key)
		mu.Lock()
		defer mu.Unlock()
		history[key] = append(history[key], porcupine.Operation{Input: c, Call: began, Output: a, Return: clock.Add(1), Metadata: err})
		return a
	}
	var clients []*client.FS
	for range 4 {
		f := w.Client()
		_, err := f.Reserve(t.Context())
		must(t, err)
		clients = append(clients, f)
	}
	var running sync.WaitGroup
	for i, f := range clients {
		running.Go(func() {
			dice, seen := rand.New(rand.NewPCG(w.seed, uint64(1+i))), map[string]string{}
			for n := range 25 {
				key := keys[dice.IntN(len(keys))]
				c := choose(dice, fmt.Sprint(i, ".", n), seen[key])
				seen[key] = c.etag + record(f, key, c).etag
				if n%5 == 4 { // write-back gets its turn, and the clients meet again
					time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
				}
			}
		})
	}
	running.Wait()
	must(t, clients[0].Flush(t.Context(), "/", nil))
	for _, key := range keys {
		stored := ""
		if o := w.bucket.Objects()[key]; o != nil {
			stored = string(o.Data)
		}
		if listed := record(clients[0], key, call{kind: "list"}).etag; listed != stored {
			t.Errorf("%s is listed as %q, and stored as %q", key, listed, stored)
		}
		if !porcupine.CheckOperations(porcupine.Model{Init: func() any { return "" }, Step: step}, history[key]) {
			t.Errorf("the history of %s is not linearizable", key)
			for _, o := range history[key] {
				t.Log(o.Call, o.Return, o.Input, o.Output.(answer).etag, o.Metadata)
			}
		}
	}
}
