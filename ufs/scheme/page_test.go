package scheme

import (
	"flag"
	"os"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the options in the page of each kind anew")

// TestPage: each kind's page ends with its options as its table has them, behind a comment that names the kind.
func TestPage(t *testing.T) {
	for _, k := range Kinds() {
		if len(k.Options) == 0 {
			continue
		}
		path, mark := "../../docs/reference/sources/"+k.Name+".md", "<!-- options: "+k.Name+" -->\n"
		page, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		before, _, found := strings.Cut(string(page), mark)
		if !found {
			t.Fatalf("%s has no %s", path, mark)
		}
		want := before + mark + "\n" + k.Options.Markdown()
		if *update {
			err = os.WriteFile(path, []byte(want), 0o644)
		} else if string(page) != want {
			t.Errorf("%s does not have the table of options; run: go test ./ufs/scheme -run TestPage -update", path)
		}
		if err != nil {
			t.Error(err)
		}
	}
}

// TestCheck: what a user gives to a mount is judged by the table of its kind.
func TestCheck(t *testing.T) {
	for _, test := range []struct {
		uri, option, unused, refused string
	}{
		{"cosn://b-1/", "fs.cosn.userinfo.secretKey", "", ""},
		{"cosn://b-1/", "fs.cosn.userinfo.secretKeys", "", "did you mean fs.cosn.userinfo.secretKey?"},
		{"COS://b-1/", "fs.cosn.impl", "fs.cosn.impl", ""},
		{"cosn://b-1/", "fs.AbstractFileSystem.hdfs.impl", "", ""},
		{"s3a://b/", "fs.s3a.endpiont", "", "did you mean fs.s3a.endpoint?"},
		{"s3://b/", "fs.s3a.bucket.b.endpoint", "", ""},
		{"s3://b/", "fs.s3a.paging.maximum", "fs.s3a.paging.maximum", ""},
		{"s3://b/", "fs.s3a.custom.signers", "", "about security"},
		{"hdfs://n/", "hadoop.rpc.protection", "", "cannot insist"},
		{"hdfs://n/", "hadoop.ssl.enabled", "", "has no TLS"},
		{"https://h/", "goosefs.underfs.web.ssl.truststore", "", "about security"},
		{"hdfs://n/", "dfs.replicaton", "", "did you mean dfs.replication?"},
		{"https://u:CANARY@h/", "goosefs.underfs.web.title", "", "did you mean goosefs.underfs.web.titles?"},
		{"https://h/", "something.else", "", ""},
		{"/folder", "fs.cosn.impl", "", ""},
	} {
		unused, err := Check(test.uri, map[string]string{test.option: "CANARY"})
		if strings.Join(unused, " ") != test.unused || (err != nil) != (test.refused != "") {
			t.Errorf("%s %s: %v, %v", test.uri, test.option, unused, err)
		}
		if err != nil && (!strings.Contains(err.Error(), test.refused) || strings.Contains(err.Error(), "CANARY")) {
			t.Errorf("%s %s: %v", test.uri, test.option, err)
		}
	}
}

// TestOthersOptions: what a cluster sets for mounts of one kind is no mistake to the others.
func TestOthersOptions(t *testing.T) {
	all := map[string]string{}
	for _, k := range Kinds() {
		for _, name := range k.Options.Names() {
			all[name] = ""
		}
	}
	for _, k := range Kinds() {
		mine := own(k.Name, all)
		if _, _, err := k.Options.Read(mine); err != nil || len(mine) >= len(all) {
			t.Errorf("%s: %d of %d options, %v", k.Name, len(mine), len(all), err)
		}
	}
}
