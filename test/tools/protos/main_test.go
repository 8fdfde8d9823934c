package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestRun(t *testing.T) {
	plugins := t.TempDir()
	build := exec.Command("go", "build", "-o", plugins, "google.golang.org/protobuf/cmd/protoc-gen-go", "google.golang.org/grpc/cmd/protoc-gen-go-grpc")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Setenv("PATH", plugins)
	t.Chdir(t.TempDir())
	fails := func(folder string, check bool, want string) {
		t.Helper()
		if err := run([]string{folder}, check); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	write := func(pkg, text string) {
		if err := os.WriteFile("a.proto", []byte(`syntax = "proto3"; option go_package = "`+pkg+`"; `+text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	fails("none", true, "no such file")
	fails(".", true, "no proto files")
	write("goosefs/pb", "message {")
	fails(".", false, "a.proto:1:")
	write("other/pb", "")
	fails(".", false, "does not match prefix")

	write("goosefs/pb", "message M {} service S { rpc Call(M) returns (M); }")
	fails(".", true, "pb/a.pb.go is not what its proto gives")
	for _, check := range []bool{false, true} {
		if err := run([]string{"."}, check); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Truncate("pb/a_grpc.pb.go", 10); err != nil {
		t.Fatal(err)
	}
	fails(".", true, "pb/a_grpc.pb.go is not what its proto gives")
	t.Setenv("PATH", "")
	fails(".", true, "protoc-gen-go: ")
}
