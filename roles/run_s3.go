package roles

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/proc"
	"goosefs/internal/wire/auth"
	"goosefs/roles/master"
	"goosefs/roles/mount"
	"goosefs/roles/proxy"
	"goosefs/roles/run"
	"goosefs/ufs"
	"goosefs/ufs/s3"
)

// keysWithin is how long the user's profile or role may take to give keys.
const keysWithin = 10 * time.Second

// s3Path returns the bucket and prefix under which S3 clients find a source: its URI's host and path, or the name of a folder.
func s3Path(r mount.Request) (string, error) {
	if _, _, cluster := r.Cluster(); cluster {
		return "", errors.New("--s3 is not for a cluster, which serves S3 by goosefs proxy")
	}
	if r.Frozen() {
		return "", errors.New("--s3 serves the source as it is now; a snapshot needs a mount")
	}
	var at string
	if folder, local := master.LocalFolder(r.Source); local {
		at = filepath.Base(folder)
	} else {
		_, rest, _ := strings.Cut(r.Source, "://")
		if ufs.IsHubBucket(r.Source) { // clients name it without its owner
			_, rest, _ = strings.Cut(strings.TrimPrefix(rest, "buckets/"), "/")
		}
		authority, prefix, _ := strings.Cut(rest, "/")
		host := url.URL{Host: authority[strings.LastIndex(authority, "@")+1:]}
		at = host.Hostname() + "/" + prefix
	}
	if at = path.Clean("/" + at); at == "/" {
		return "", fmt.Errorf("--s3: %s has no name that could be that of a bucket", r.Shown())
	}
	return at, nil
}

// withEndpoint completes a program that gets an S3 endpoint. That runs in the task, which alone knows the program's keys and the sources of
// outer runs. It is a client of each source's cache.
func (t *runTask) withEndpoint(p run.Program, folder string) (run.Program, error) {
	environ := t.undo.Apply(p.Environ)
	variables := run.ParseS3Source(environ)
	endpoint := run.S3Endpoint{Sources: []run.S3Source{{Scope: t.S3Path, Folder: folder, Writable: t.Mount.Writable, Properties: propertiesForClients(t.Mount.Properties)}}}
	for _, s := range t.outer {
		if _, err := os.Stat(filepath.Join(s.Folder, conf.SiteFile)); err == nil && s.Scope != t.S3Path { // a container may not see it
			endpoint.Sources = append(endpoint.Sources, s)
		}
	}
	if endpoint.Keys, endpoint.Region = t.userKeys(variables); endpoint.Keys.ID == "" {
		endpoint.Keys, endpoint.OnlyS3 = run.S3Keys{ID: "GFS" + rand.Text()[:17], Secret: rand.Text()}, !hasProfiles(variables)
	}
	o, err := endpointOptions(endpoint)
	if err != nil {
		return p, err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return p, err
	}
	endpoint.Port = listener.Addr().(*net.TCPAddr).Port
	server, err := proxy.Serve(listener, o)
	if err != nil {
		return p, err
	}
	if slices.ContainsFunc(endpoint.Sources, func(s run.S3Source) bool { return s.Writable }) {
		p.Writes = endpointTarget{server}
	}
	running, stop := context.WithCancel(context.Background())
	paceGC(running, gcPercent)
	p.Environ, p.Ended = endpoint.Changes(variables).Apply(environ), func() {
		leaveFiles("")
		server.Close()
		stop()
	}
	return p, nil
}

// endpointTarget is the [run.Target] of an endpoint. Whose requests it gets is not known, so all processes count while there are some.
type endpointTarget struct{ *proxy.Proxy }

func (e endpointTarget) Using(t proc.ProcessTable) proc.ProcessTable {
	if e.Idle() > time.Second {
		return nil
	}
	return t
}

func (e endpointTarget) Writing(t proc.ProcessTable) proc.ProcessTable {
	if e.Idle() > 0 {
		return nil
	}
	return t
}

// userKeys returns the user's keys, which are empty if there are none, and region.
func (t *runTask) userKeys(variables run.S3Variables) (keys run.S3Keys, region string) {
	ctx, cancel := context.WithTimeout(context.Background(), keysWithin)
	defer cancel()
	defer run.Announce(t.say, "waiting up to %s for the keys of your profile or role", keysWithin)()
	found, region, err := s3.ProcessKeys(ctx)
	if keys, has := variables.Keys(); has {
		return keys, region
	}
	if err != nil {
		t.say("warning: the program gets no keys for other services of AWS: %v", err)
	}
	return run.S3Keys{ID: found.AccessKeyID, Secret: found.SecretAccessKey, Token: found.SessionToken}, region
}

// hasProfiles reports whether the program could take keys from a profile that it names.
func hasProfiles(variables run.S3Variables) bool {
	_, err := os.Stat(filepath.Join(variables["HOME"], ".aws"))
	return err == nil || variables["AWS_CONFIG_FILE"] != "" || variables["AWS_SHARED_CREDENTIALS_FILE"] != ""
}

// endpointOptions returns those of a proxy for an endpoint. The first source's properties also set its limits.
func endpointOptions(e run.S3Endpoint) (o proxy.Options, err error) {
	for i, s := range e.Sources {
		cfg, _, err := conf.Load(conf.Input{ConfDir: s.Folder, Env: func(string) string { return "" }, Args: slices.Clone(s.Properties), Role: conf.RoleUser})
		if err != nil {
			return o, err
		}
		config, err := clientConfig(cfg, logger(cfg, io.Discard))
		if err != nil {
			return o, err
		}
		config.Writes = configuredWrites(cfg) // also by the folder, for its source alone
		if i > 0 {
			o.Others = append(o.Others, proxy.Source{Scope: s.Scope, Client: config})
			continue
		}
		if o, err = proxy.FromConf(cfg, config); err != nil {
			return o, err
		}
		o.Scope, o.Client.ReadAheadTotal = s.Scope, wholeMemory(cfg).ProxyReadAhead()
	}
	o.Key = client.AccessKey{ID: e.Keys.ID, Secret: e.Keys.Secret, User: auth.ProcessUser()}
	return o, nil
}
