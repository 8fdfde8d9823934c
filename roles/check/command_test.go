package check

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/test/clitest"
	"goosefs/test/mem"
	"goosefs/ufs"

	"github.com/urfave/cli/v2"
)

// broken is an under file system that does not do what it says.
type broken struct {
	*mem.UFS
	keeps, replaces, shut, full bool
}

func (b *broken) Remove(ctx context.Context, name string) error {
	if b.keeps && strings.HasSuffix(name, "deleteFile/a") {
		b.keeps = false // it can be tidied up
		return nil
	}
	return b.UFS.Remove(ctx, name)
}

func (b *broken) MoveFile(ctx context.Context, from, to ufs.Object) (ufs.Info, error) {
	if b.replaces {
		return ufs.Info{}, nil
	}
	return b.UFS.MoveFile(ctx, from, to)
}

func (b *broken) PutDir(ctx context.Context, name string, mode fs.FileMode) error {
	if b.shut {
		return &fs.PathError{Op: "mkdir", Path: name, Err: syscall.EROFS}
	}
	return b.UFS.PutDir(ctx, name, mode)
}

func (b *broken) Begin(ctx context.Context, d ufs.Draft) (string, error) {
	if b.full {
		return "", &fs.PathError{Op: "create", Path: d.Name, Err: syscall.ENOSPC}
	}
	return b.UFS.Begin(ctx, d)
}

func run(u ufs.UFS, words ...string) (out string, code int) {
	var printed bytes.Buffer
	app := clitest.WithoutHelp(&cli.App{Writer: &printed, ErrWriter: &printed, ExitErrHandler: func(*cli.Context, error) {}, Commands: Commands(Deps{
		Open: func(uri string, options map[string]string) (ufs.UFS, string, error) {
			if strings.HasPrefix(uri, "mem://x/goosefs-test-") {
				return mem.New(), "mem", nil
			}
			if uri != "mem://x" || options["a"] != "b" {
				return nil, "", fmt.Errorf("nothing at %s with %v", uri, options)
			}
			return u, "mem", nil
		},
		Options: func(*cli.Context) (map[string]string, error) { return map[string]string{"a": "b"}, nil },
	})})
	err := app.Run(append([]string{"goosefs"}, words...))
	var coder cli.ExitCoder
	if errors.As(err, &coder) {
		code = coder.ExitCode()
		printed.WriteString(err.Error())
	}
	return printed.String(), code
}

func TestTests(t *testing.T) {
	source := mem.New()
	source.Put("file", []byte("text"))
	for _, c := range []struct {
		u    ufs.UFS
		args string
		code int
		says []string
	}{
		{source, "--path mem://x", 0, []string{"createFile ok", "writeConflict ok", "cleanup ok", "Tests completed with 0 failed."}},
		{source, "mem://x --test readPart", 0, []string{"delete ok\nreadPart ok\ncleanup"}},
		{source, "mem://x --json", 0, []string{`"source": "mem://x",`, `"failed": 0,`}},
		{source, "mem://x mem://y", 2, []string{"name one source"}},
		{source, "--path mem://x --test nothing", 2, []string{`there is no test "nothing"; one of readFile, createFile,`}},
		{source, "--path mem://y", 1, []string{"nothing at mem://y"}},
		{source, "--path mem://x --option a=c", 1, []string{"nothing at mem://x"}},
		{source, "--path mem://x --option a", 2, []string{"--option a: write key=val"}},
		{source, "--region eu s3://b --endpoint-url http://store --profile p", 1, []string{"s3.endpoint:http://store", "s3.region:eu", "s3.credentials.profile:p"}},
		{source, "mem://x --region eu", 2, []string{"--region: this kind of source has no such setting"}},
		{source, "s3://b --endpoint-url=", 2, []string{"--endpoint-url: needs a value"}},
		{source, "", 2, []string{"name one source\nUsage: goosefs runUfsTests"}},
		{&broken{UFS: source, keeps: true}, "--path mem://x", 1, []string{"deleteFile FAILED a name that is not there was not refused", "with 1 failed."}},
		{&broken{UFS: source, replaces: true}, "--path mem://x --test renameFile", 1, []string{"a rename to a name that is taken was not refused"}},
		{&broken{UFS: source, full: true}, "--path mem://x --test createFile", 1, []string{"no space left on device"}},
		{&broken{UFS: source, shut: true}, "--path mem://x", 0, []string{"write warning the source is read-only", "readFile ok\nTests completed"}},
	} {
		out, code := run(c.u, append([]string{"runUfsTests"}, strings.Fields(c.args)...)...)
		if out = regexp.MustCompile(" +").ReplaceAllString(out, " "); code != c.code || slices.ContainsFunc(c.says, func(s string) bool { return !strings.Contains(out, s) }) {
			t.Errorf("%s: exit code %d, want %d and %q in\n%s", c.args, code, c.code, c.says, out)
		}
		for info := range source.List(t.Context(), "") {
			if info.Name != "file" {
				t.Errorf("%s left %s", c.args, info.Name)
			}
		}
	}
}

func TestSpeed(t *testing.T) {
	source := mem.New()
	for _, c := range []struct {
		u    ufs.UFS
		args string
		code int
		says string
	}{
		{source, "--path mem://x --io-size 300KB --threads 2", 0, `"mTotalSizeBytes": 614400,`},
		{source, "--path mem://x --io-size many", 2, "--io-size"},
		{source, "--path mem://x --threads 0", 2, "begin with 1"},
		{source, "--path mem://x --cluster", 2, "run the command on each worker's host"},
		{&broken{UFS: source, shut: true}, "--path mem://x", 1, "mem://x is read-only"},
		{&broken{UFS: source, full: true}, "--path mem://x --io-size 1KB --threads 1", 1, "no space left on device"},
	} {
		out, code := run(c.u, append([]string{"runUfsIOTest"}, strings.Fields(c.args)...)...)
		if code != c.code || !strings.Contains(out, c.says) {
			t.Errorf("%s: exit code %d, want %d and %q in\n%s", c.args, code, c.code, c.says, out)
		}
	}
	got := speedOf(mebibyte, []time.Duration{time.Second, time.Second / 2}, time.Second)
	if want := (speed{Seconds: 1, Bytes: 2 * mebibyte, Max: 2, Min: 1, Mean: 1.5, Together: 2, Deviation: 0.5}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}
