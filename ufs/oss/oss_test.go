package oss

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/test/costest"
	"goosefs/test/ufstest"
	"goosefs/ufs"
)

// alone keeps the keys and the endpoint of whoever runs the tests out of them.
func alone(t *testing.T) {
	for _, name := range []string{"OSS_ACCESS_KEY_ID", "ALIBABA_CLOUD_ACCESS_KEY_ID", "OSS_ENDPOINT", "OSS_REGION"} {
		t.Setenv(name, "")
	}
}

// fixture mounts a server that checks signatures, wants the bucket in the host's name, and has OSS's conditions. With versioned it ignores
// x-oss-forbid-overwrite, as OSS does. forbidding counts that header.
func fixture(t *testing.T, versioned bool, forbidding *atomic.Int32) ufstest.Fixture {
	s := costest.Start(t)
	s.Fault = func(w http.ResponseWriter, r *http.Request) bool {
		writes := r.Method == http.MethodPut || r.Method == http.MethodPost
		if writes && r.Header.Get("If-Match")+r.Header.Get("If-None-Match")+r.Header.Get("X-Cos-Forbid-Overwrite") != "" {
			t.Errorf("%s %s has a condition that OSS does not know", r.Method, r.URL)
		}
		if r.Header.Get("X-Oss-Forbid-Overwrite") == "true" {
			if forbidding.Add(1); !versioned {
				r.Header.Set("X-Cos-Forbid-Overwrite", "true")
			}
		}
		return false
	}
	u, err := New("oss://"+s.Bucket+"/a set", map[string]string{endpoint: "http://" + s.Suffix, keyID: s.ID, keySecret: s.Secret, transfers().PartSize: "5MB"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { u.Close() })
	return ufstest.Fixture{
		UFS: u, Modeless: true,
		Put:    func(_ testing.TB, name string, data []byte) { s.Put("a set/"+name, data) },
		Mkdir:  func(_ testing.TB, name string) { s.Put("a set/"+name+"/", nil) },
		Remove: func(_ testing.TB, name string) { s.Remove("a set/" + name) },
	}
}

func TestSuite(t *testing.T) {
	ufstest.Run(t, func(t *testing.T) ufstest.Fixture { return fixture(t, false, new(atomic.Int32)) })
}

func TestChanger(t *testing.T) {
	var forbidding atomic.Int32
	t.Cleanup(func() {
		if forbidding.Load() == 0 {
			t.Error("no write had x-oss-forbid-overwrite")
		}
	})
	ufstest.RunChanger(t, func(t *testing.T) ufstest.Fixture { return fixture(t, false, &forbidding) })
}

// A bucket with versioning ignores the condition, so the name is compared first.
func TestVersioned(t *testing.T) {
	f := fixture(t, true, new(atomic.Int32))
	changer := f.UFS.(ufs.Changer)
	if _, err := changer.PutFile(t.Context(), ufs.Draft{Name: "mine", Token: "t-1", Size: 1}, []byte("a")); err != nil {
		t.Fatal(err)
	}
	f.Put(t, "theirs", []byte("other"))
	_, err := changer.PutFile(t.Context(), ufs.Draft{Name: "theirs", Token: "t-2", Size: 1}, []byte("b"))
	ufstest.WantErrno(t, err, syscall.EEXIST)
	if info, err := f.UFS.Stat(t.Context(), "theirs"); err != nil || info.Size != 5 {
		t.Errorf("the other's object: %+v, %v", info, err)
	}
}

func TestOptions(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(file, []byte("accessKeyId=file\naccessKeySecret=s\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const (
		at  = "oss://b fs.oss.region=r "
		own = "fs.oss.accessKeyId=own fs.oss.accessKeySecret=CANARY "
		env = "OSS_ACCESS_KEY_ID=env OSS_ACCESS_KEY_SECRET=CANARY "
	)
	for with, want := range map[string]string{
		"oss://b/x fs.oss.endpoint=oss-cn-beijing-internal.aliyuncs.com": "https b oss-cn-beijing-internal.aliyuncs.com cn-beijing .",
		"oss://b.oss-cn-beijing.aliyuncs.com/x":                          "https b oss-cn-beijing.aliyuncs.com cn-beijing .",
		"oss://b OSS_ENDPOINT=http://h:1":                                "http b h:1 oss .",
		at + "fs.oss.connection.secure.enabled=false":                    "http b oss-r.aliyuncs.com r .",
		at + own + env:            " own.",
		at + env:                  " env.",
		at + keyFile + "=" + file: " file.",
		at + own + env + provider + "=com.aliyun.jindodata.oss.auth.EnvironmentVariableCredentialsProvider": " env.",
		at + encryption + "=AES256": " encrypted",

		"oss://b":                                                                "no endpoint",
		"oss://b fs.oss.endpoint=ftp://h":                                        "want host",
		at + "fs.oss.accessKeyId=CANARY":                                         "one is missing",
		at + encryption + "=KMS":                                                 "only AES256",
		at + "fs.oss.assumed.role.arn=r":                                         "about security",
		at + "fs.oss.signatureVersion=V1":                                        "about security",
		at + "fs.oss.acl.default=Private":                                        "about security",
		at + provider + "=EcsStsCredentialsProvider":                             "is not supported",
		at + env + provider + "=SimpleCredentialsProvider":                       "no keys where",
		"oss://b fs.oss.endpoint=http://h fs.oss.connection.secure.enabled=true": "asks for https",
	} {
		t.Run("", func(t *testing.T) {
			alone(t)
			words, given := strings.Fields(with), map[string]string{}
			for _, word := range words[1:] {
				if name, value, _ := strings.Cut(word, "="); strings.Contains(name, ".") {
					given[name] = value
				} else {
					t.Setenv(name, value)
				}
			}
			opt, err := configure(words[0], given, nil)
			v, _ := opt.Credentials.GetWithContext(nil)
			got := strings.Join([]string{map[bool]string{true: "http", false: "https"}[opt.Plain], opt.Bucket, opt.Endpoint, opt.Region, v.AccessKeyID + "."}, " ")
			if opt.Encryption != nil {
				got += " encrypted"
			}
			if err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, want) || strings.Contains(got, "CANARY") {
				t.Errorf("%s: %s", with, got)
			}
		})
	}
}

func TestNoKeys(t *testing.T) {
	alone(t)
	s := costest.Start(t)
	u, err := New("oss://"+s.Bucket, map[string]string{endpoint: "http://" + s.Suffix}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	if _, err := u.Stat(t.Context(), ""); ufs.Errno(err) != syscall.EACCES || !strings.Contains(err.Error(), keyID) {
		t.Error(err)
	}
}
