package apply

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/manifest"

	"github.com/urfave/cli/v2"
)

// The same manifest twice changes nothing, another one removes what the first had, and what was mounted by hand stays.
func TestApplyAgain(t *testing.T) {
	f := &fakeCluster{mounts: []client.MountPoint{{Path: "/hand", UFS: "z"}}}
	record := filepath.Join(t.TempDir(), "dataset.json")
	for _, step := range []struct {
		want  []manifest.Mount
		calls string
	}{
		{[]manifest.Mount{{Name: "a", MountPoint: "x"}, {Name: "b", MountPoint: "y"}}, "mkdir /, mount /a x, mkdir /, mount /b y"},
		{[]manifest.Mount{{Name: "a", MountPoint: "x"}, {Name: "b", MountPoint: "y"}}, ""},
		{[]manifest.Mount{{Name: "a", MountPoint: "x"}}, "unmount /b"},
	} {
		f.calls = nil
		if err := run(t.Context(), f, step.want, record, func(string, ...any) {}); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(f.calls, ", "); got != step.calls {
			t.Errorf("got  %s\nwant %s", got, step.calls)
		}
	}
}

func TestRecordsThatCannotBeUsed(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "odd"), []byte("no"), 0o600); err != nil {
		t.Fatal(err)
	}
	quiet := func(string, ...any) {}
	if err := run(t.Context(), &fakeCluster{}, nil, filepath.Join(dir, "odd"), quiet); err == nil || !strings.Contains(err.Error(), "is not a record of mounts") {
		t.Errorf("got %v", err)
	}
	f := &fakeCluster{}
	if err := run(t.Context(), f, []manifest.Mount{{Name: "a", MountPoint: "x"}}, filepath.Join(dir, "none", "r"), quiet); !errors.Is(err, syscall.ENOENT) || len(f.calls) != 0 {
		t.Errorf("got %v after %v", err, f.calls)
	}
}

func TestCommandLine(t *testing.T) {
	unreachable := func(*cli.Context) (*client.FS, error) { return nil, syscall.ECONNREFUSED }
	good := filepath.Join(t.TempDir(), "dataset.yaml")
	text := "apiVersion: data.fluid.io/v1alpha1\nkind: Dataset\nmetadata: {name: a}\nspec: {mounts: [{mountPoint: 'http://x/', name: a}]}\n"
	if err := os.WriteFile(good, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{nil, 2, "name a manifest by -f"},
		{[]string{"-f", good, "more"}, 2, "name a manifest by -f"},
		{[]string{"-f", "/none.yaml"}, 2, "no such file"},
		{[]string{"-f", good}, 1, "error: connection refused"},
	} {
		app := &cli.App{Commands: []*cli.Command{Command(unreachable)}, ExitErrHandler: func(*cli.Context, error) {}}
		err := app.Run(append([]string{"goosefs", "apply"}, c.args...))
		var coder cli.ExitCoder
		if !errors.As(err, &coder) || coder.ExitCode() != c.code || !strings.Contains(fmt.Sprint(err), c.says) {
			t.Errorf("%v: %v", c.args, err)
		}
	}
}
