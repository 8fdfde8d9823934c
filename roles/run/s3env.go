package run

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// FORMERLY Package s3env makes the variables that lead a program's S3 clients to the endpoint of goosefs run --s3, and no other client of AWS.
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
