package clients

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"goosefs/test/costest"
)

// The AWS CLI and s5cmd copy, move and synchronize trees through the proxy. Both cut large objects into parts, and one is larger than the cache.
func TestS3Commands(t *testing.T) {
	executable(t)
	bin := filepath.Join(installed(t, "s3-commands"), "bin")
	c := start(t, 1, 0)
	level := "goosefs.worker.tieredstore.level0."
	c.run("worker", 0, "goosefs.work.dir="+t.TempDir(), "goosefs.worker.hostname="+workerHost(0),
		level+"alias=HDD", level+"dirs.path="+t.TempDir(), level+"dirs.quota=32MB")
	c.awaitReport("report summary", "Live Workers: 1", 1)
	bucket := costest.Start(t)
	c.createNamespace(bucket, "")
	endpoint := "http://" + c.startProxy(0)
	// Nothing of the test's environment gets through: it may have other keys, and HTTP proxies.
	env := append(c.accessKey(), "HOME="+t.TempDir(), "AWS_REGION=us-east-1", "AWS_EC2_METADATA_DISABLED=true", "AWS_MAX_ATTEMPTS=10")

	source, random := t.TempDir(), rand.NewChaCha8([32]byte{})
	want := map[string][]byte{"empty": {}, "a b+c": make([]byte, 100), "parts": make([]byte, 9<<20), "large": make([]byte, 36<<20)}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		random.Read(want[name])
		must(t, os.WriteFile(filepath.Join(source, name), want[name], 0o644))
	}
	for program, lines := range map[string][]string{
		"aws": {
			"s3 cp SOURCE/large s3://cos/aws/in/large", "s3 sync SOURCE s3://cos/aws/in",
			"s3 mv --recursive s3://cos/aws/in s3://cos/aws/out", "s3 sync s3://cos/aws/out BACK",
		},
		"s5cmd": {
			"cp --part-size 8 SOURCE/large s3://cos/s5cmd/in/large", "sync SOURCE/ s3://cos/s5cmd/in/",
			"mv s3://cos/s5cmd/in/* s3://cos/s5cmd/out/", "cp --part-size 8 s3://cos/s5cmd/out/* BACK/",
		},
	} {
		t.Run(program, func(t *testing.T) {
			back := t.TempDir()
			for _, line := range lines {
				args := []string{"--endpoint-url", endpoint}
				for _, word := range strings.Fields(line) {
					args = append(args, strings.NewReplacer("SOURCE", source, "BACK", back).Replace(word))
				}
				cmd := exec.CommandContext(t.Context(), filepath.Join(bin, program), args...)
				cmd.Env = env
				run(t, cmd)
			}
			if !maps.EqualFunc(treeOf(t, back), want, bytes.Equal) {
				t.Error("other files have come back")
			}
			c.goosefs("fs", "flush", "/cos")
			stored := map[string][]byte{}
			for _, e := range bucket.Entries() {
				if strings.HasPrefix(e.Key, program+"/") {
					stored[strings.TrimPrefix(e.Key, program+"/out/")], _ = bucket.Get(e.Key)
				}
			}
			if !maps.EqualFunc(stored, want, bytes.Equal) {
				t.Errorf("the bucket has %q, or other bytes", slices.Sorted(maps.Keys(stored)))
			}
		})
	}
}
