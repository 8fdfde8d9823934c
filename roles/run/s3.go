package run

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/proc"
	"goosefs/internal/wire/auth"
	"goosefs/roles/daemon"
	"goosefs/roles/master"
	"goosefs/roles/mount"
	"goosefs/roles/proxy"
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
func (t *runTask) withEndpoint(p Program, folder string) (Program, error) {
	environ := t.undo.Apply(p.Environ)
	variables := ParseS3Source(environ)
	endpoint := S3Endpoint{Sources: []S3Source{{Scope: t.S3Path, Folder: folder, Writable: t.Mount.Writable, Properties: mount.PropertiesForClients(t.Mount.Properties)}}}
	for _, s := range t.outer {
		if _, err := os.Stat(filepath.Join(s.Folder, conf.SiteFile)); err == nil && s.Scope != t.S3Path { // a container may not see it
			endpoint.Sources = append(endpoint.Sources, s)
		}
	}
	if endpoint.Keys, endpoint.Region = t.userKeys(variables); endpoint.Keys.ID == "" {
		endpoint.Keys, endpoint.OnlyS3 = S3Keys{ID: "GFS" + rand.Text()[:17], Secret: rand.Text()}, !hasProfiles(variables)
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
	if slices.ContainsFunc(endpoint.Sources, func(s S3Source) bool { return s.Writable }) {
		p.Writes = endpointTarget{server}
	}
	running, stop := context.WithCancel(context.Background())
	daemon.PaceGC(running, daemon.GCPercent)
	p.Environ, p.Ended = endpoint.Changes(variables).Apply(environ), func() {
		leaveFiles("")
		server.Close()
		stop()
	}
	return p, nil
}

// endpointTarget is the [Target] of an endpoint. Whose requests it gets is not known, so all processes count while there are some.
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
func (t *runTask) userKeys(variables S3Variables) (keys S3Keys, region string) {
	ctx, cancel := context.WithTimeout(context.Background(), keysWithin)
	defer cancel()
	defer Announce(t.say, "waiting up to %s for the keys of your profile or role", keysWithin)()
	found, region, err := s3.ProcessKeys(ctx)
	if keys, has := variables.Keys(); has {
		return keys, region
	}
	if err != nil {
		t.say("warning: the program gets no keys for other services of AWS: %v", err)
	}
	return S3Keys{ID: found.AccessKeyID, Secret: found.SecretAccessKey, Token: found.SessionToken}, region
}

// hasProfiles reports whether the program could take keys from a profile that it names.
func hasProfiles(variables S3Variables) bool {
	_, err := os.Stat(filepath.Join(variables["HOME"], ".aws"))
	return err == nil || variables["AWS_CONFIG_FILE"] != "" || variables["AWS_SHARED_CREDENTIALS_FILE"] != ""
}

// endpointOptions returns those of a proxy for an endpoint. The first source's properties also set its limits.
func endpointOptions(e S3Endpoint) (o proxy.Options, err error) {
	for i, s := range e.Sources {
		cfg, _, err := conf.Load(conf.Input{ConfDir: s.Folder, Env: func(string) string { return "" }, Args: slices.Clone(s.Properties), Role: conf.RoleUser})
		if err != nil {
			return o, err
		}
		config, err := daemon.ClientConfig(cfg, daemon.Logger(cfg, io.Discard))
		if err != nil {
			return o, err
		}
		config.Writes = daemon.ConfiguredWrites(cfg) // also by the folder, for its source alone
		if i > 0 {
			o.Others = append(o.Others, proxy.Source{Scope: s.Scope, Client: config})
			continue
		}
		if o, err = proxy.FromConf(cfg, config); err != nil {
			return o, err
		}
		o.Scope, o.Client.ReadAheadTotal = s.Scope, daemon.WholeMemory(cfg).ProxyReadAhead()
	}
	o.Key = client.AccessKey{ID: e.Keys.ID, Secret: e.Keys.Secret, User: auth.ProcessUser()}
	return o, nil
}

// The AWS_* variables lead a program's S3 clients to the endpoint of goosefs run --s3, and no other client of AWS.
//
// All services take their keys from the same variables. So the program keeps the user's keys, and the endpoint accepts those.

// variable passes a [record] to a goosefs run within the program.
const variable = "GOOSEFS_RUN_S3"

// S3Source is a directory of a cache on this host.
type S3Source struct {
	Scope      string // /BUCKET/PREFIX
	Folder     string // of the cache
	Writable   bool
	Properties []string // of its clients
}

// S3Keys are credentials of AWS.
type S3Keys struct{ ID, Secret, Token string }

// S3Endpoint is an S3 service on this host's loopback address.
type S3Endpoint struct {
	Port    int
	Keys    S3Keys
	OnlyS3  bool   // the user has no keys that another service could take
	Region  string // of the user's profile; may be empty
	Sources []S3Source
}

// record is what a run has done to its program's variables.
type record struct {
	Sources []S3Source
	Changes map[string]change // by name
}

type change struct {
	Before string // empty: it was not set
	After  string // a digest, since it may be a secret
}

func sourceDigest(value string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(value))) }

// S3Variables is an environment by name.
type S3Variables map[string]string

// ParseS3Source reads a list of NAME=VALUE.
func ParseS3Source(environ []string) S3Variables {
	v := S3Variables{}
	for _, line := range environ {
		name, value, _ := strings.Cut(line, "=")
		v[name] = value
	}
	return v
}

// Keys returns those that the variables have; ok is false if there are none.
func (v S3Variables) Keys() (k S3Keys, ok bool) {
	k = S3Keys{v["AWS_ACCESS_KEY_ID"], v["AWS_SECRET_ACCESS_KEY"], v["AWS_SESSION_TOKEN"]}
	return k, k.ID != "" && k.Secret != ""
}

// Undo returns the changes that take back those of an outer run, and the sources that it serves. An empty value removes a variable. What its
// program has changed since stays.
func (v S3Variables) Undo() (changes S3Variables, sources []S3Source) {
	var r record
	if json.Unmarshal([]byte(v[variable]), &r) != nil {
		return nil, nil
	}
	changes = S3Variables{variable: ""}
	for name, c := range r.Changes {
		if sourceDigest(v[name]) == c.After {
			changes[name] = c.Before
		}
	}
	return changes, r.Sources
}

// Changes returns those that lead the S3 clients of a program with the variables v to the endpoint.
func (e S3Endpoint) Changes(v S3Variables) S3Variables {
	port := strconv.Itoa(e.Port)
	url, region := "http://127.0.0.1:"+port, cmp.Or(v["AWS_REGION"], v["AWS_DEFAULT_REGION"], e.Region, "us-east-1")
	direct := strings.TrimPrefix(cmp.Or(v["no_proxy"], v["NO_PROXY"])+",127.0.0.1,localhost", ",")
	if direct == "*,127.0.0.1,localhost" { // some clients know * only alone
		direct = "*"
	}
	changes := S3Variables{
		"AWS_ENDPOINT_URL_S3": url,
		"AWS_ENDPOINT":        url, "AWS_ALLOW_HTTP": "true", // Rust's object_store
		"S3_ENDPOINT_URL":        url, // s5cmd
		"FSSPEC_S3_ENDPOINT_URL": url,
		// DuckDB puts the bucket before the host's name, which works with localhost, but not with an address.
		"DUCKDB_S3_ENDPOINT": "localhost:" + port, "DUCKDB_S3_USE_SSL": "false",
		"AWS_REGION": cmp.Or(v["AWS_REGION"], region), "AWS_DEFAULT_REGION": cmp.Or(v["AWS_DEFAULT_REGION"], region),
		"no_proxy": direct, "NO_PROXY": direct,
		// Amazon's libraries would ignore the endpoint with the first, and refuse it with the others.
		"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS": "", "AWS_USE_FIPS_ENDPOINT": "", "AWS_USE_DUALSTACK_ENDPOINT": "",
	}
	if e.OnlyS3 { // some clients know no other variable
		changes["AWS_ENDPOINT_URL"] = cmp.Or(v["AWS_ENDPOINT_URL"], url)
	}
	if _, has := v.Keys(); !has {
		changes["AWS_ACCESS_KEY_ID"], changes["AWS_SECRET_ACCESS_KEY"], changes["AWS_SESSION_TOKEN"] = e.Keys.ID, e.Keys.Secret, e.Keys.Token
		if e.Keys.Token != "" { // the library for JavaScript prefers a profile, and would get other keys from it
			changes["AWS_PROFILE"] = ""
		}
	}
	r := record{Sources: e.Sources, Changes: map[string]change{}}
	for name, value := range changes {
		if value != v[name] {
			r.Changes[name] = change{v[name], sourceDigest(value)}
		}
	}
	encoded, _ := json.Marshal(r) // it has only strings
	changes[variable] = string(encoded)
	return changes
}

// Apply returns environ with the changes. They come last, because object_store takes the last of two names for its endpoint.
func (changes S3Variables) Apply(environ []string) []string {
	environ = slices.DeleteFunc(slices.Clone(environ), func(line string) bool {
		name, _, _ := strings.Cut(line, "=")
		_, changed := changes[name]
		return changed
	})
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		if changes[name] != "" {
			environ = append(environ, name+"="+changes[name])
		}
	}
	return environ
}
