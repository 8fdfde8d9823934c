package options

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"goosefs/ufs"
)

func table() Table {
	return Table{
		{Name: "goosefs.underfs.x.user", Aliases: []string{"alluxio.underfs.x.user", "x.user"}, Meaning: "Who."},
		{Name: "x.secret.key", Secret: true, Meaning: "The key."},
		{Name: "x.address.{service}.{node}", Meaning: "Where a node is."},
		{Name: "x.buffer.size", Unused: true, Meaning: "Buffers grow by themselves."},
	}
}

func TestRead(t *testing.T) {
	values, unused, err := table().Read(map[string]string{
		"x.user": "bob", "alluxio.underfs.x.user": " ann ", "x.address.ns.n1": "h:1", "x.buffer.size": "4096", "something.else": "1",
	})
	if err != nil {
		t.Fatal(err)
	}
	if values.Or("goosefs.underfs.x.user", "root") != "ann" || values["x.address.ns.n1"] != "h:1" || len(values) != 2 {
		t.Errorf("%v", values)
	}
	if values.Or("x.secret.key", "none") != "none" {
		t.Error("an option that was not given has a value")
	}
	if !slices.Equal(unused, []string{"x.buffer.size"}) {
		t.Errorf("unused: %v", unused)
	}
}

func TestReadRefusesMistakes(t *testing.T) {
	_, _, err := table().Read(map[string]string{"x.secret.kee": "CANARY"})
	if ufs.Errno(err) != syscall.EINVAL || !strings.Contains(err.Error(), "no option x.secret.kee; did you mean x.secret.key?") ||
		strings.Contains(err.Error(), "CANARY") {
		t.Error(err)
	}
}

func TestFind(t *testing.T) {
	for key, want := range map[string]string{
		"x.user": "goosefs.underfs.x.user", "x.secret.key": "x.secret.key", "x.address.a.b": "x.address.{service}.{node}", "x.address.a": "", "xauser": "",
	} {
		if o, ok := table().Find(key); o.Name != want || ok != (want != "") {
			t.Errorf("%s is %q", key, o.Name)
		}
	}
	if names := table().Names(); len(names) != 6 || !slices.IsSorted(names) {
		t.Errorf("%v", names)
	}
}

func TestSize(t *testing.T) {
	v := Values{"a": "128m", "b": "much"}
	if n, err := v.Size("a"); n != 128<<20 || err != nil {
		t.Error(n, err)
	}
	if _, err := v.Size("b"); ufs.Errno(err) != syscall.EINVAL || !strings.Contains(err.Error(), "b: ") {
		t.Error(err)
	}
}

func TestBetween(t *testing.T) {
	v := Values{"a": "8MB"}
	for _, test := range []struct {
		name        string
		least, most int64
		want        int64
	}{{"a", 1, 1 << 30, 8 << 20}, {"none", 1, 2, 7}} {
		if n, err := v.Between(test.name, 7, test.least, test.most); n != test.want || err != nil {
			t.Error(test.name, n, err)
		}
	}
	if _, err := v.Between("a", 7, 1, 1<<20); ufs.Errno(err) != syscall.EINVAL {
		t.Error(err)
	}
}

func TestBool(t *testing.T) {
	v := Values{"a": "TRUE", "b": "false", "c": "perhaps"}
	for name, want := range map[string]bool{"a": true, "b": false, "none": true} {
		if got, err := v.Bool(name, true); got != want || err != nil {
			t.Error(name, got, err)
		}
	}
	if _, err := v.Bool("c", true); ufs.Errno(err) != syscall.EINVAL {
		t.Error(err)
	}
}

func TestMarkdown(t *testing.T) {
	page := table().Markdown()
	for _, row := range []string{
		"| `goosefs.underfs.x.user`<br>`alluxio.underfs.x.user`<br>`x.user` |  | Who. |\n", "| `x.secret.key` |  | The key. Its value is never shown. |\n",
		"| `x.buffer.size` | Buffers grow by themselves. |\n",
	} {
		if !strings.Contains(page, row) {
			t.Errorf("no row %s in:\n%s", row, page)
		}
	}
}

func TestSecurity(t *testing.T) {
	table := Table{
		{Name: "fs.x.encryption", Meaning: "works"},
		{Name: "fs.x.signer", Refused: true, Harmless: []string{"v4"}, Meaning: "there is one"},
		Rest("fs.x."),
	}
	for _, test := range []struct{ name, value, want string }{
		{"fs.x.encryption", "on", "read"},
		{"fs.x.signer", "V4", ""},
		{"fs.x.signer", "CANARY", "there is one; remove it, or set it to v4"},
		{"fs.x.encrypton", "on", "did you mean"},
		{"fs.x.client.kmsKeyId", "CANARY", "about security"},
		{"fs.x.TLS_version", "1.3", "about security"},
		{"fs.x.client.tls.enabled", "false", "unused"},
		{"fs.x.client.tls.disabled", "false", "about security"},
		{"fs.x.list.max.keys", "10", "unused"},
		{"fs.x.assignment.classes", "a", "unused"},
		{"fs.y.client.kmsKeyId", "a", ""},
	} {
		values, unused, err := table.Read(map[string]string{test.name: test.value})
		got := strings.Repeat("read", len(values)) + strings.Repeat("unused", len(unused))
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, test.want) || test.want == "" && got != "" || strings.Contains(got, "CANARY") {
			t.Errorf("%s=%s: %q", test.name, test.value, got)
		}
	}
}
