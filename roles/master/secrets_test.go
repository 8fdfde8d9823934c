package master_test

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"goosefs/internal/wire/pb"
	"goosefs/roles/master"
	"goosefs/ufs"
	"goosefs/ufs/scheme"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// logText is a log that is read while it is written.
type logText struct {
	sync.Mutex
	bytes.Buffer
}

func (j *logText) Write(p []byte) (int, error) {
	j.Lock()
	defer j.Unlock()
	return j.Buffer.Write(p)
}

func (j *logText) text() string {
	j.Lock()
	defer j.Unlock()
	return j.String()
}

// What is secret about mounts, in their URIs or options, is in no answer, no error and no log, whether they work or not.
func TestSecretsAreNotShown(t *testing.T) {
	t.Parallel()
	const canary = "xylophone"
	var sick atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		switch {
		case sick.Load():
			http.Error(w, "sick", http.StatusInternalServerError)
		case r.URL.Path == "/d/" && password == canary:
			io.WriteString(w, `<html><title>Index of /d/</title><a href="f">f</a></html>`)
		case r.URL.Path == "/d/f" && password == canary:
			io.WriteString(w, "data")
		default:
			http.Error(w, "no", http.StatusForbidden)
		}
	}))
	defer server.Close()
	host := strings.TrimPrefix(server.URL, "http://")
	uri := "http://ann:" + canary + "@" + host + "/d/"

	log := &logText{}
	m := alone(t, func(o *master.Options) {
		o.Log = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		inner := o.OpenUFS
		o.OpenUFS = func(uri string, options map[string]string) (ufs.UFS, string, error) {
			if strings.HasPrefix(uri, "mem:") {
				return inner(uri, options)
			}
			return scheme.OpenLogged(uri, options, o.Log)
		}
	}, nil)
	ctx := t.Context()
	said := map[string]string{}
	// hear keeps what a call answers. fails says whether it must have failed.
	hear := func(call string, fails bool, answer proto.Message, err error) {
		t.Helper()
		if (err != nil) != fails {
			t.Errorf("%s: %v", call, err)
		}
		said[call] = fmt.Sprint(answer, err, status.Convert(err).Proto())
	}
	mount := func(call string, fails bool, at, uri string, options map[string]string) {
		t.Helper()
		answer, err := m.rpc.Mount(ctx, &pb.MountPRequest{GoosefsPath: &at, UfsPath: &uri, Options: &pb.MountPOptions{Properties: options}})
		hear(call, fails, answer, err)
	}
	look := func(when string, fails bool) {
		t.Helper()
		table, err := m.rpc.GetMountTable(ctx, &pb.GetMountTablePRequest{})
		hear("mounts "+when, false, table, err)
		if shown := table.GetMountPoints()["/web"].GetUfsUri(); shown != "http://ann:******@"+host+"/d/" {
			t.Errorf("%s, the mount's URI is %s", when, shown)
		}
		always := &pb.FileSystemMasterCommonPOptions{SyncIntervalMs: proto.Int64(0)}
		for _, p := range []string{"/web", "/web/f"} {
			info, err := m.rpc.GetStatus(ctx, &pb.GetStatusPRequest{Path: &p, Options: &pb.GetStatusPOptions{CommonOptions: always}})
			hear("status of "+p+" "+when, fails && p != "/web", info, err)
		}
		list, err := m.rpc.ListStatus(ctx, &pb.ListStatusPRequest{Path: proto.String("/web"), Options: &pb.ListStatusPOptions{CommonOptions: always}})
		must(t, err)
		page, err := list.Recv()
		hear("list "+when, fails, page, err)
		all, err := m.rpc.ListNamespace(ctx, &pb.ListNamespacePRequest{})
		must(t, err)
		one, err := all.Recv()
		hear("namespaces "+when, false, one, err)
		space, err := m.rpc.StatNamespace(ctx, &pb.StatNamespacePRequest{Namespace: proto.String("web")})
		hear("namespace "+when, false, space, err)
	}

	mount("mount", false, "/web", uri, map[string]string{"password": canary, "proxy": "http://bob:" + canary + "@proxy.localhost/"})
	look("at first", false)
	mount("mount again", true, "/web", uri, nil)
	mount("mount it elsewhere", true, "/other", uri, nil)
	mount("mount a file", true, "/file", strings.Replace(uri, "/d/", "/d/f", 1), nil)
	mount("mount with a wrong password", true, "/other", "http://ann:not-"+canary+"@"+host+"/e/", nil)
	mount("mount what is no URL", true, "/other", "http://ann:"+canary+"/%zz@"+host+"/", nil)
	keys := map[string]string{"aws.accessKeyId": "id", "aws.secretKey": canary, "fs.s3a.endpoint": server.URL,
		"fs.cosn.userinfo.secretId": "id", "fs.cosn.userinfo.secretKey": canary, "fs.cosn.bucket.endpoint_suffix": "cos.localhost" + host[strings.LastIndexByte(host, ':'):], "fs.cosn.useHttps": "false"}
	for _, scheme := range []string{"s3", "cosn", "gopher"} {
		mount("mount "+scheme+" with keys in the URI", true, "/other", scheme+"://id:"+canary+"@bucket-1/d", keys)
		mount("mount "+scheme+" with a slash in the key", true, "/other", scheme+"://id:a/"+canary+"@bucket-1/d", keys)
		mount("mount "+scheme+" with refused keys", true, "/other", scheme+"://bucket-1/d", keys)
	}
	change, err := m.rpc.UpdateNamespace(ctx, &pb.UpdateNamespacePRequest{Namespace: proto.String("web"), Options: &pb.UpdateNamespacePOptions{ReadOnly: proto.Bool(false)}})
	hear("make it writable", true, change, err)
	sick.Store(true)
	look("while the server fails", true)
	update, err := m.rpc.UpdateMount(ctx, &pb.UpdateMountPRequest{GoosefsPath: proto.String("/web"), Options: &pb.MountPOptions{Properties: map[string]string{"password": "new-" + canary}}})
	hear("update", true, update, err)
	backup, err := m.FS.Backup(ctx, t.TempDir())
	must(t, err)
	said["backup"] = fmt.Sprintf("%+v", backup)

	said["log"] = log.text()
	if len(said["log"]) == 0 {
		t.Error("nothing was logged")
	}
	for call, text := range said {
		if at := strings.Index(text, canary); at >= 0 {
			t.Errorf("%s shows the secret: …%s", call, text[max(0, at-200):min(len(text), at+50)])
		}
	}
}
