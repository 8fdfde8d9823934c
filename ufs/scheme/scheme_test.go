package scheme

import (
	"errors"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/conf"
	"goosefs/ufs"
	"goosefs/ufs/cosn"
	"goosefs/ufs/hdfs"
	"goosefs/ufs/options"
	"goosefs/ufs/s3"
)

func TestOpen(t *testing.T) {
	dir := t.TempDir()
	for uri, want := range map[string]string{
		"http://h/d": KindWeb, "https://ann:pw@h/d/": KindWeb, "HTTP://h": KindWeb,
		"hdfs://h:9000/d": KindHDFS,
		"file://" + dir:   KindLocal, "local://" + dir: KindLocal, "file://localhost" + dir: KindLocal, dir: KindLocal,
		"s3://bucket/d": KindS3, "s3a://bucket": KindS3, "hf://buckets/ann/runs": KindS3, "cosn://bucket-1/d": KindCOS, "cos://bucket-1": KindCOS,
		"oss://bucket/d": KindOSS, "gs://bucket/d": KindGS, "gcs://bucket": KindGS,
		"abfss://c@a.dfs.core.windows.net/d": KindAzure, "WASB://c@a.blob.core.windows.net": KindAzure,
	} {
		u, kind, err := Open(uri, map[string]string{"goosefs.something.else": "x", "aws.accessKeyId": "k", "aws.secretKey": "s",
			"fs.cosn.userinfo.secretId": "k", "fs.cosn.userinfo.secretKey": "s", "fs.cosn.bucket.region": "ap-guangzhou",
			"hadoop.rpc.protection": "privacy", "fs.oss.region": "cn-beijing", "fs.gs.auth.type": "UNAUTHENTICATED"})
		if err != nil || kind != want || u == nil {
			t.Errorf("Open(%q): %q, %v", uri, kind, err)
		}
	}
}

func TestOpenRefuses(t *testing.T) {
	tests := []struct {
		uri     string
		options map[string]string
		errno   syscall.Errno
		says    string
	}{
		{"gopher://ann:CANARY@h/d", nil, syscall.EINVAL, "scheme gopher is not supported (supported: http, https, hf, hdfs, s3, s3a, cosn, cos, oss, gs, az, abfs, abfss, wasb, wasbs, file, local"},
		{"ofs://f4mx/d", nil, syscall.EINVAL, "mount its bucket"},
		{"chdfs://f4mx/d", nil, syscall.EINVAL, "mount its bucket"},
		{"s3://", nil, syscall.EINVAL, "no bucket"},
		{"relative/dir", nil, syscall.EINVAL, "neither a URI"},
		{"", nil, syscall.EINVAL, "neither a URI"},
		{"file://host/d", nil, syscall.EINVAL, "three slashes"},
		{"file://d", nil, syscall.EINVAL, "three slashes"},
		{"file:///a%00b", nil, syscall.EINVAL, "NUL"},
		{"/no/such/folder", nil, syscall.ENOENT, "/no/such/folder"},
		{"https://team.blob.core.windows.net/box?sv=2024-11-04&sr=c&sig=CANARY", nil, syscall.EINVAL, "Mount az://box with"},
		{"https://team.blob.core.windows.net/box/d?sv=2024-11-04&sr=c&sig=CANARY", nil, syscall.EINVAL, "Mount az://box/d with"},
		{"http://h/d?key=CANARY", nil, syscall.EINVAL, "no query"},
		{"http://h/", map[string]string{webTimeout: "soon"}, syscall.EINVAL, webTimeout + "=soon"},
		{"http://h/", map[string]string{webConnections: "0"}, syscall.EINVAL, webConnections},
		{"http://h/", map[string]string{webTimeoutAsIs: "-1s"}, syscall.EINVAL, webTimeoutAsIs},
		{"http://h/", map[string]string{webAllow: "10.0.0.0/99"}, syscall.EINVAL, webAllow},
		{"http://h/", map[string]string{webDeny: "everything"}, syscall.EINVAL, webDeny},
		{"http://h/", map[string]string{webLastModified: "QQQ"}, syscall.EINVAL, "QQQ"},
		{"http://h/", map[string]string{webLastModified: "'open"}, syscall.EINVAL, "not closed"},
	}
	for _, test := range tests {
		_, _, err := Open(test.uri, test.options)
		if ufs.Errno(err) != test.errno || !strings.Contains(err.Error(), test.says) || strings.Contains(err.Error(), "CANARY") {
			t.Errorf("Open(%q, %v): %v", test.uri, test.options, err)
		}
	}
}

func TestWebOptions(t *testing.T) {
	opt, err := webOptions("http://h/", map[string]string{
		webTimeoutAsIs: "90s", webParentNames: "Up, ..", webTitles: "Contents of,Index of",
		webLastModified: "EEE, dd MMM yyyy HH:mm:ss zzz", webAllow: "169.254.1.1, fe80::/64", webDeny: "loopback,private,1.2.3.0/24",
	})
	if err != nil {
		t.Fatal(err)
	}
	if opt.CallTimeout != 90*time.Second || opt.LastModified != time.RFC1123 || strings.Join(opt.Titles, "|") != "Contents of|Index of" ||
		strings.Join(opt.ParentNames, "|") != "Up|.." || len(opt.Allow) != 2 || len(opt.Deny) != 2+5+1 {
		t.Errorf("%+v", opt)
	}
	opt, err = webOptions("http://h/", map[string]string{webTimeoutAsIs: "90s", webTimeout: "2min"})
	if err != nil || opt.CallTimeout != 2*time.Minute {
		t.Errorf("%v, %v", opt.CallTimeout, err)
	}
}

func TestLocalPath(t *testing.T) {
	for rest, want := range map[string]string{"/a%20b": "/a b", "/100%": "/100%", "localhost/x": "/x", "/": "/"} {
		if got, err := localPath("file://"+rest, rest); err != nil || got != want {
			t.Errorf("%q: %q, %v", rest, got, err)
		}
	}
}

func TestDuration(t *testing.T) {
	for in, want := range map[string]time.Duration{
		"60s": time.Minute, "1min": time.Minute, "1m": time.Minute, "1.5h": 90 * time.Minute, "500ms": 500 * time.Millisecond,
		"2500": 2500 * time.Millisecond, " 2 Days ": 48 * time.Hour, "10sec": 10 * time.Second,
	} {
		if got, err := duration(in); err != nil || got != want {
			t.Errorf("%q: %v, %v", in, got, err)
		}
	}
	for _, in := range []string{"", "s", "-5s", "5 parsecs", "1e400", "9999999999d"} {
		if got, err := duration(in); err == nil {
			t.Errorf("%q is %v", in, got)
		}
	}
}

func TestLayout(t *testing.T) {
	for in, want := range map[string]string{
		"EEE, dd MMM yyyy HH:mm:ss zzz":    time.RFC1123,
		"yyyy-MM-dd'T'HH:mm:ss.SSSXXX":     "2006-01-02T15:04:05.000Z07:00",
		"EEEE, d-MMMM-yy h:m:s a Z 'o''c'": "Monday, 2-January-06 3:4:5 PM -0700 oc",
		"''":                               "'",
	} {
		if got, err := layout(in); err != nil || got != want {
			t.Errorf("%q: %q, %v; want %q", in, got, err, want)
		}
	}
}

// TestSecrets: whoever shows options goes by their names alone, so each secret one must look like it, also as the option of one bucket.
func TestSecrets(t *testing.T) {
	secrets := 0
	for kind, table := range map[string]options.Table{KindS3: s3.Options(), KindCOS: cosn.Options(), KindHDFS: hdfs.Options()} {
		for _, o := range table {
			if !o.Secret {
				continue
			}
			secrets++
			for _, name := range append([]string{o.Name, strings.Replace(o.Name, "fs.s3a.", "fs.s3a.bucket.b.", 1)}, o.Aliases...) {
				if !conf.IsSecret(name) {
					t.Errorf("%s: the value of %s is shown", kind, name)
				}
			}
		}
	}
	if secrets < 6 {
		t.Errorf("only %d options are secret", secrets)
	}
}

// The hub takes the rule about addresses of web directories, and refuses options about security that it does not have.
func TestHub(t *testing.T) {
	u, kind, err := Open("hf://o/r", map[string]string{"goosefs.underfs.hf.endpoint": "http://127.0.0.1:0", webDeny: "loopback"})
	if err != nil || kind != KindHub {
		t.Fatalf("%s, %v", kind, err)
	}
	if _, err := u.Stat(t.Context(), ""); ufs.Errno(err) != syscall.EACCES {
		t.Errorf("a denied address: %v", err)
	}
	if _, _, err := Open("hf://o/r", map[string]string{webDeny: "nonsense"}); ufs.Errno(err) != syscall.EINVAL {
		t.Errorf("a bad rule: %v", err)
	}
	if _, err := Check("hf://o/r", map[string]string{"goosefs.underfs.hf.ssl.truststore": "/ca"}); ufs.Errno(err) != syscall.EINVAL {
		t.Errorf("an option about security: %v", err)
	}
}

// Released versions ignored these options. A new mount is refused for them; one that is stored opens, and the log says why it is less safe.
func TestStoredMountKeepsOpening(t *testing.T) {
	for _, c := range []struct{ uri, option, value string }{
		{"s3://bucket/", "fs.s3a.aws.credentials.provider", "com.example.OwnCredentialsProvider"},
		{"s3a://bucket/", "fs.s3a.custom.signers", "own:com.example.Signer"},
		{"cos://bucket-125/", "fs.cosn.credentials.provider", "com.example.OwnCredentialProvider"},
		{"cosn://bucket-125/", "fs.cosn.ranger.plugin.client.impl", "com.example.Ranger"},
		{"hdfs://127.0.0.1:1/", "hadoop.rpc.protection", "privacy"},
	} {
		given := map[string]string{
			c.option: c.value, "aws.accessKeyId": "id", "aws.secretKey": "secret", "fs.s3a.endpoint": "http://127.0.0.1:1",
			"fs.cosn.userinfo.secretId": "id", "fs.cosn.userinfo.secretKey": "secret", "fs.cosn.bucket.region": "ap-shanghai",
		}
		if _, err := Check(c.uri, given); !errors.Is(err, syscall.EINVAL) || !strings.Contains(err.Error(), c.option) {
			t.Errorf("a new mount with %s: %v", c.option, err)
		}
		var log strings.Builder
		if _, _, err := OpenLogged(c.uri, given, slog.New(slog.NewTextHandler(&log, nil))); err != nil || !strings.Contains(log.String(), c.option) {
			t.Errorf("a stored mount with %s: %v; the log has %q", c.option, err, &log)
		}
	}
}
