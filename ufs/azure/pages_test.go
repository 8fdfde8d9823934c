package azure

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object"
)

// sparseContainer has the blobs "d/" and "f". Each listing begins with some empty pages, and each page takes 30 s.
type sparseContainer struct {
	empty   int
	deleted []string
}

func (c *sparseContainer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	if r.Method == http.MethodDelete {
		c.deleted = append(c.deleted, r.URL.Path)
		w.WriteHeader(http.StatusAccepted)
		return
	}
	if q.Get("comp") != "list" {
		refuse(w, http.StatusNotFound, "BlobNotFound")
		return
	}
	if !ufs.Sleep(r.Context(), 30*time.Second) {
		return
	}
	if page, _ := strconv.Atoi(q.Get("marker")); page < c.empty {
		fmt.Fprintf(w, "<EnumerationResults><Blobs/><NextMarker>%d</NextMarker></EnumerationResults>", page+1)
		return
	}
	blob := "<Blob><Name>%s</Name><VersionId>1</VersionId><IsCurrentVersion>true</IsCurrentVersion><Properties><Etag>0x1</Etag><Content-Length>0</Content-Length></Properties></Blob>"
	name := map[string]string{"": "f", "f": "f", "d/": "d/"}[q.Get("prefix")]
	if name == "" {
		blob = "%s"
	}
	fmt.Fprintf(w, "<EnumerationResults><Blobs>"+blob+"</Blobs></EnumerationResults>", name)
}

func (c *sparseContainer) mount(t *testing.T) *object.UFS { return mountInMemory(t, c.ServeHTTP) }

// The callers are a master with its defaults, and one that only tries a source.
func TestSlowAndEmptyPages(t *testing.T) {
	for name, caller := range map[string]func(context.Context) (context.Context, context.CancelFunc){
		"patient": func(ctx context.Context) (context.Context, context.CancelFunc) {
			return link.WithDefaultTimeout(link.WithPatience(ctx, link.Patience{Deadline: time.Minute, Silence: 12 * time.Second}), 12*time.Second)
		},
		"brief": func(ctx context.Context) (context.Context, context.CancelFunc) {
			return link.WithPagedTimeout(ctx, time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &sparseContainer{empty: 12}
				u := c.mount(t)
				files := []ufs.Sought{{Object: ufs.Object{Name: "f", Version: "e0:0x1"}}}
				var all sync.WaitGroup
				for call, works := range map[string]func(context.Context) (bool, error){
					"Stat": func(ctx context.Context) (bool, error) { info, err := u.Stat(ctx, "f"); return info.Name == "f", err },
					"List": func(ctx context.Context) (bool, error) {
						entries, err := ufstest.Collect(ctx, u, "")
						return len(entries) == 1, err
					},
					"FindAndList": func(ctx context.Context) (bool, error) {
						unversioned, err := u.FindAndList(ctx, "", files, nil)
						return unversioned == "" && files[0].Lasting != "", err
					},
					"RemoveDirs": func(ctx context.Context) (bool, error) {
						err := u.RemoveDirs(ctx, []string{"d"})[0]
						return len(c.deleted) == 1, err
					},
				} {
					all.Go(func() {
						ctx, cancel := caller(t.Context())
						defer cancel()
						if ok, err := works(ctx); !ok || err != nil {
							t.Errorf("%s: %t, %v", call, ok, err)
						}
					})
				}
				all.Wait()
			})
		})
	}
}

// A probe with a short limit takes a container that lists slowly for alive, and a silent one for down.
func TestProbesOfASlowContainer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent := mountInMemory(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		for u, alive := range map[*object.UFS]bool{(&sparseContainer{empty: 1000}).mount(t): true, silent: false} {
			for _, probe := range []func(context.Context, ufs.UFS) error{
				link.Ping, func(ctx context.Context, u ufs.UFS) error { _, err := link.PingTop(ctx, u); return err },
			} {
				ctx, cancel := link.WithPagedTimeout(t.Context(), 10*time.Second)
				began, err := time.Now(), probe(ctx, u)
				if cancel(); (err == nil) != alive || time.Since(began) > 30*time.Second || !alive && time.Since(began) != 10*time.Second {
					t.Errorf("alive: %t; after %v: %v", alive, time.Since(began), err)
				}
			}
		}
	})
}
