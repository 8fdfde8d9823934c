// Protos generates the Go code of all proto files below some folders, with protoc-gen-go and protoc-gen-go-grpc from the PATH. Run it at
// the top of the module.
//
//	protos [-check] FOLDER...
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
)

func main() {
	check := flag.Bool("check", false, "write nothing, and fail if the code is not up to date")
	flag.Parse()
	if err := run(flag.Args(), *check); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(folders []string, check bool) error {
	request, err := compile(folders)
	if err != nil {
		return err
	}
	for _, plugin := range []string{"protoc-gen-go", "protoc-gen-go-grpc"} {
		files, err := generate(plugin, request)
		if err != nil {
			return fmt.Errorf("%s: %w", plugin, err)
		}
		for _, f := range files {
			if err := update(f.GetName(), f.GetContent(), check); err != nil {
				return err
			}
		}
	}
	return nil
}

func update(name, code string, check bool) error {
	if old, err := os.ReadFile(name); err == nil && string(old) == code {
		return nil
	}
	if check {
		return fmt.Errorf("%s is not what its proto gives: run make generate", name)
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	return os.WriteFile(name, []byte(code), 0o644)
}
