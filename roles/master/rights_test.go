package master_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/paths"
	"goosefs/test/rolestest"
	"goosefs/test/wait"
)

// team is a cluster with bob's directory /team. That has his file "his", and alice's private directory "hers" with the file "secret".
func team(t *testing.T) (c *rolestest.Cluster, root, alice, bob *client.FS) {
	t.Parallel()
	c = rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Permissions: true, TTLEvery: 20 * time.Millisecond, Auth: auth.Options{Scheme: auth.SIMPLE}})
	ctx, root := t.Context(), c.Client()
	must(t, os.MkdirAll(filepath.Join(c.Root, "team/hers"), 0o755))
	write(t, c, "team/his", []byte("x"))
	write(t, c, "team/hers/secret", []byte("x"))
	wantNames(t, root, "/team", false, "hers", "his")
	wantNames(t, root, "/team/hers", false, "secret")
	must(t, root.Chmod(ctx, "/", 0o755))
	must(t, root.SetAttributes(ctx, "/team", client.Attributes{Owner: new("bob"), Recursive: true}))
	must(t, root.SetAttributes(ctx, "/team/hers", client.Attributes{Owner: new("alice"), Mode: new(uint32(0o700)), Recursive: true}))
	return c, root, c.ClientOf("alice"), c.ClientOf("bob")
}

func isAbsent(t *testing.T, f *client.FS, p string) bool {
	_, err := f.Stat(t.Context(), p, client.StatOptions{})
	return errors.Is(err, fs.ErrNotExist)
}

func TestTimeToLiveHasItsSettersRights(t *testing.T) {
	_, root, _, bob := team(t)
	soon := client.SettingsChange{TTL: new(time.Millisecond), Action: new(client.TTLDelete)}
	must(t, bob.ChangeSettings(t.Context(), "/team", soon))
	wait.Until(t, "his file expires", func() bool { return isAbsent(t, root, "/team/his") }) // the round has been at hers before
	stat(t, root, "/team/hers/secret")
	must(t, root.ChangeSettings(t.Context(), "/team", soon))
	wait.Until(t, "her file expires", func() bool { return isAbsent(t, root, "/team/hers/secret") })
}

// An older master changes a time to live and keeps the setter of the one before.
func TestSetterOfAnotherTimeToLiveIsUnknown(t *testing.T) {
	set := &clusterpb.PathSettings{TtlMs: new(int64(5)), TtlSetter: &clusterpb.TtlSetter{User: "root", TtlMs: 5}}
	if got := paths.SetterOf(set); got != "root" {
		t.Errorf("the setter is %q", got)
	}
	if set.TtlAction = 1; paths.SetterOf(set) != "" {
		t.Error("root counts as the setter of another action")
	}
}

func TestSettingsOfOthersStayAndAreHidden(t *testing.T) {
	_, root, alice, bob := team(t)
	ctx := t.Context()
	must(t, alice.ChangeSettings(ctx, "/team/hers/secret", client.SettingsChange{Pinned: new(true)}))
	must(t, bob.ChangeSettings(ctx, "/team/his", client.SettingsChange{Pinned: new(true)}))
	must(t, bob.ChangeSettings(ctx, "/team", client.SettingsChange{Pinned: new(false)}))
	for f, want := range map[*client.FS]string{root: "[/team/hers/secret]", alice: "[/team/hers/secret]", bob: "[]"} {
		settings, err := f.PathSettings(ctx)
		must(t, err)
		var paths []string
		for _, one := range settings.List() {
			paths = append(paths, one.GetPath())
		}
		if fmt.Sprint(paths) != want {
			t.Errorf("settings are shown for %v, want %s", paths, want)
		}
	}
}

func TestOnlyWhoMayUnpinFreesAPinnedFile(t *testing.T) {
	_, root, alice, bob := team(t)
	ctx := t.Context()
	must(t, alice.Free(ctx, "/team/his", false))
	must(t, root.ChangeSettings(ctx, "/", client.SettingsChange{Pinned: new(true)}))
	denied(t, alice.Free(ctx, "/team/his", false), syscall.EPERM, "path=/team/his is pinned, and user=alice may not unpin it")
	denied(t, alice.Free(ctx, "/team", true), syscall.EPERM, "path=/team/his is pinned")
	denied(t, bob.Free(ctx, "/team", true), syscall.EACCES, "user=bob, access=r--, path=/team/hers:")
	must(t, bob.Free(ctx, "/team/his", false))
	must(t, root.Free(ctx, "/team", true))
}

func TestAnswersNameNothingHidden(t *testing.T) {
	c, root, _, bob := team(t)
	ctx := t.Context()
	must(t, root.Mount(ctx, "/team/hers/secretMount", t.TempDir(), client.MountOptions{}))
	id := stat(t, root, "/team/hers/secret").ID
	_, found := clusterpb.NewFilesClient(connOf(t, c, "bob")).Find(ctx, &clusterpb.FindRequest{Number: id})
	_, checked := bob.CheckConsistency(ctx, "/team")
	for _, err := range []error{wire.FromStatus("", "", found), checked, bob.Remove(ctx, "/team", client.RemoveOptions{Recursive: true})} {
		if !errors.Is(err, syscall.EACCES) || strings.Contains(err.Error(), "secret") {
			t.Errorf("bob is told: %v", err)
		}
	}
	for f, sees := range map[*client.FS]bool{root: true, bob: false} {
		mounts, err := f.Mounts(ctx)
		if err != nil || strings.Contains(fmt.Sprint(mounts), "secret") != sees {
			t.Errorf("the mounts are %v (%v)", mounts, err)
		}
	}
}

func TestStickyDirectory(t *testing.T) {
	_, root, alice, bob := team(t)
	ctx := t.Context()
	must(t, root.Mkdir(ctx, "/tmp", client.MkdirOptions{}))
	must(t, root.Chmod(ctx, "/tmp", 0o1777))
	must(t, errors.Join(alice.Touch(ctx, "/tmp/a"), bob.Touch(ctx, "/tmp/b")))
	for _, err := range []error{bob.Remove(ctx, "/tmp/a", client.RemoveOptions{}), bob.Rename(ctx, "/tmp/a", "/team/a"), bob.Replace(ctx, "/tmp/b", "/tmp/a")} {
		denied(t, err, syscall.EPERM, "user=bob owns neither path=/tmp/a nor its directory")
	}
	must(t, root.Rename(ctx, "/tmp", "/team/tmp"))
	denied(t, bob.Remove(ctx, "/team/tmp", client.RemoveOptions{Recursive: true}), syscall.EPERM, "user=bob owns neither path=/team/tmp/a")
	must(t, alice.Remove(ctx, "/team/tmp/a", client.RemoveOptions{}))
}
