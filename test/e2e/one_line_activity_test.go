package e2e_test

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"goosefs/test/wait"
)

func TestOneLineActivity(t *testing.T) {
	t.Parallel()
	const size = 12 << 20
	o := newOneLine(t)
	o.put("shard", make([]byte, size))
	o.expect(o.mounting("a"), 0, "is mounted")
	o.expect(o.command("top", "a"), 0, "programs hardly wait")
	o.expect(o.command("trace", "."), 255, "is in no FUSE mount")

	out, err := os.Create(o.path("trace"))
	must(t, err)
	defer out.Close()
	trace := o.command("trace", "a")
	trace.Stdout = out
	must(t, trace.Start())
	defer trace.Wait()
	defer trace.Process.Kill()
	traced := func() string { text, _ := os.ReadFile(out.Name()); return string(text) }
	tries := 0
	wait.Until(t, "an odd name is traced", func() bool {
		tries++
		os.Lstat(o.path("a", fmt.Sprint("odd\n", tries)))
		return strings.Contains(traced(), `/a/odd\n`)
	})
	_, err = os.ReadFile(o.path("a", "shard"))
	must(t, err)
	first := regexp.MustCompile(`\] read +[0-9.]+ms (source|worker) \d+\+\d+ .*/a/shard\n`)
	wait.Until(t, "a miss is traced", func() bool { return first.MatchString(traced()) })

	var status struct{ Cache map[string]float64 }
	wait.Until(t, "the pass is counted", func() bool {
		must(t, json.Unmarshal([]byte(run(t, o.command("status", "--json", "a")).stdout), &status))
		return status.Cache["readFromSourceBytes"] >= size && status.Cache["readBytes"] >= size
	})
	if status.Cache["hitRatio"] > 0.1 {
		t.Errorf("a cold pass has hits: %v", status.Cache)
	}
}
