package e2e_test

import (
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/test/azurite"
	"goosefs/test/need"
	"goosefs/test/ufstest"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/sas"
)

// git and a checkpoint go through a mount of Azurite. Microsoft's client finds the same tree in the container, and so does a host with
// an empty cache and a SAS that only reads.
func TestOneLineOnAzure(t *testing.T) {
	need.Installed(t, "git")
	need.Mount(t)
	server := azurite.Start(t)
	t.Parallel()
	o, owner := &oneLine{t: t, program: executable(t), home: publicDir(t)}, server.Container(t)
	command := func(variable, program string, args ...string) *exec.Cmd {
		cmd := exec.Command(program, args...)
		cmd.Dir, cmd.Env = o.home, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + o.home, variable}
		return cmd
	}
	key := "AZURE_STORAGE_CONNECTION_STRING=" + server.ConnectionString()
	t.Cleanup(func() {
		for _, point := range []string{"a", "b"} {
			if run(t, command(key, o.program, "umount", point)); mountedAt(o.path(point)) != "" {
				unmount(o.path(point))
			}
		}
	})
	checkpoint := ufstest.Bytes(20<<20 + 1)
	must(t, os.WriteFile(o.path("model"), checkpoint, 0o644))

	o.expect(command(key, o.program, "mount", "--cache", "first", "az://"+owner.Name+"/p", "a", "--size", "256M", "-o", "rw"), 0, "")
	o.expect(command(key, "sh", "-ec", `
		git init -q --template= a/repo; cd a/repo; git config user.name ann; git config user.email ann@example.org
		echo 'echo ran' >run.sh; chmod +x run.sh; ln -s run.sh link; git add .; git commit -qm first
		cd ..; mkdir -p step.tmp/empty; cp ../model step.tmp/model; touch step.tmp/_SUCCESS
		"$0" fs flush "$PWD"
		mv step.tmp step; echo more >>step/model; cd repo; echo 'echo again' >>run.sh; git commit -qam second; git gc -q`, o.program), 0, "")
	o.expect(command(key, "sh", "-ec", `
		mkdir a/busy; cd a/busy; for i in $(seq 30); do echo >$i; done
		for try in 'mkdir Inc.' 'mkdir a\\b' 'ln -s 1 link.' 'mv 1 1.' 'touch empty.' 'echo text >notes.'; do if sh -c "$try"; then exit 1; fi; done`), 0, "")
	o.expect(command(key, o.program, "fs", "flush", "a"), 0, "")

	blobs := owner.Blobs(t, "p/")
	must(t, filepath.WalkDir(o.path("a"), func(path string, entry fs.DirEntry, err error) error {
		name := "p" + strings.TrimPrefix(path, o.path("a"))
		if err != nil || name == "p" {
			return err
		}
		blob, want := blobs[name], []byte("run.sh")
		if delete(blobs, name); entry.Type().IsRegular() {
			want, err = os.ReadFile(path)
		}
		if blob == nil || entry.IsDir() != (blob.Metadata["hdi_isfolder"] != nil) || (entry.Type() == fs.ModeSymlink) != (blob.Metadata["is_symlink"] != nil) ||
			!entry.IsDir() && !bytes.Equal(owner.Get(t, name), want) {
			t.Errorf("the blob %s differs from the mount's %v", name, entry)
		}
		return err
	}))
	if len(blobs) > 0 || !bytes.Equal(owner.Get(t, "p/step/model"), append(checkpoint, "more\n"...)) {
		t.Errorf("the checkpoint differs, or the container has more: %v", blobs)
	}
	o.expect(command(key, o.program, "umount", "a"), 0, "")

	signature := "AZURE_STORAGE_CONNECTION_STRING=BlobEndpoint=" + server.Endpoint() + ";SharedAccessSignature=" + owner.SAS(t, sas.ContainerPermissions{Read: true, List: true})
	o.expect(command(signature, o.program, "mount", "--cache", "second", "abfss://"+owner.Name+"@team.dfs.core.windows.net/p", "b", "--size", "256M"), 0, "")
	o.expect(command(signature, "sh", "-ec", `cd b/repo; git fsck --strict; git diff --exit-code HEAD; test -d ../step/empty; test -x run.sh -a -L link; ./link`), 0, "ran\nagain")

	o.expect(command(signature, o.program, "mount", "--cache", "third", "az://"+owner.Name+"/p", "a", "--size", "256M", "-o", "rw"), 0, "a SAS with cw")
	o.expect(command(signature, "sh", "-c", "echo lost >a/new || exit 7"), 7, "Permission denied")
}
