package hf_test

import (
	"bytes"
	"errors"
	"io"
	"path"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/ufstest"
	"goosefs/ufs/hf"
)

const commit, token = "goosefs.underfs.hf.commit", "goosefs.underfs.hf.token"

// A mount keeps its commit while the branch moves: through changes of its options, and through restarts, which fetch nothing again.
func TestWholeCluster(t *testing.T) {
	for name, at := range map[string]string{"mount": "/m", "root": "/"} {
		t.Run(name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			h, data := hf.NewHub(t), ufstest.Bytes(50_000)
			t.Setenv("HF_ENDPOINT", h.URL())
			h.Put("early", data)
			first := h.Put("dir/late", data)
			o := rolestest.Options{Masters: 1, Workers: 1, NoRoot: true}
			if at == "/" {
				o.NoRoot, o.Root = false, "hf://o/r"
			}
			c := rolestest.Start(t, o)
			f, ctx := c.Client(), t.Context()
			if at != "/" {
				must(f.Mount(ctx, at, "hf://o/r", client.MountOptions{}))
			}
			wantFile := func(name string) {
				t.Helper()
				file, err := f.Open(ctx, path.Join(at, name))
				must(err)
				defer file.Close()
				got := make([]byte, len(data))
				if _, err := file.ReadAt(ctx, got, 0); err != nil && err != io.EOF || !bytes.Equal(got, data) {
					t.Fatalf("%s: %d bytes, %v", name, len(got), err)
				}
			}
			wantFile("early")
			second := h.Put("dir/late", make([]byte, len(data)))

			must(f.UpdateMount(ctx, at, client.MountOptions{Options: map[string]string{token: "CANARY"}}))
			refusals := []error{f.UpdateMount(ctx, at, client.MountOptions{Options: map[string]string{commit: second}})}
			if at != "/" {
				refusals = append(refusals, f.UpdateNamespace(ctx, "m", client.NamespaceChange{Options: map[string]string{commit: ""}}))
			}
			for _, err := range refusals {
				if !errors.Is(err, syscall.EINVAL) || !strings.Contains(err.Error(), "cannot be changed") {
					t.Errorf("a change of the commit: %v", err)
				}
			}

			c.StopWorker(0)
			c.StopMaster(0)
			c.StartMaster(0)
			c.StartWorker(0)
			c.WaitForWorkers(1)
			fetched := h.Count("storage")
			if wantFile("early"); h.Count("storage") != fetched {
				t.Error("a cached file was fetched again")
			}
			wantFile("dir/late")
			mounts, err := f.Mounts(ctx)
			must(err)
			if m := mounts[len(mounts)-1]; m.Options[commit] != first || m.Options[token] != "******" || !m.ReadOnly || m.Type != "hf" {
				t.Errorf("%+v", m)
			}
		})
	}
}
