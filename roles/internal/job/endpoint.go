package job

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// Endpoint is an S3 service on this host's loopback address.
type Endpoint struct {
	Port        int
	Key, Secret string
}

// environment returns environ with the variables that lead S3 clients to the endpoint, and without those that would lead them elsewhere.
// A nil endpoint changes nothing.
func (e *Endpoint) environment(environ []string) []string {
	if e == nil {
		return environ
	}
	had := map[string]string{}
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		had[name] = value
	}
	port := strconv.Itoa(e.Port)
	url, region := "http://127.0.0.1:"+port, cmp.Or(had["AWS_REGION"], had["AWS_DEFAULT_REGION"], "us-east-1")
	direct := strings.TrimPrefix(cmp.Or(had["no_proxy"], had["NO_PROXY"])+",127.0.0.1,localhost", ",")
	if direct == "*,127.0.0.1,localhost" { // some clients know * only alone
		direct = "*"
	}
	set := [][2]string{
		{"AWS_ENDPOINT_URL", url}, {"AWS_ENDPOINT_URL_S3", url}, {"AWS_ACCESS_KEY_ID", e.Key}, {"AWS_SECRET_ACCESS_KEY", e.Secret},
		{"AWS_REGION", region}, {"AWS_DEFAULT_REGION", region}, {"no_proxy", direct}, {"NO_PROXY", direct},
		{"AWS_ALLOW_HTTP", "true"}, // Rust's object_store
		{"S3_ENDPOINT_URL", url},   // s5cmd
		// DuckDB puts the bucket before the host's name, which works with localhost, but not with an address.
		{"DUCKDB_S3_ENDPOINT", "localhost:" + port}, {"DUCKDB_S3_USE_SSL", "false"},
	}
	unset := strings.Fields("AWS_SESSION_TOKEN AWS_SECURITY_TOKEN AWS_CREDENTIAL_EXPIRATION AWS_PROFILE AWS_DEFAULT_PROFILE AWS_ENDPOINT " +
		"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS AWS_USE_FIPS_ENDPOINT AWS_USE_DUALSTACK_ENDPOINT FSSPEC_S3_ENDPOINT_URL")
	var added []string
	for _, pair := range set {
		unset, added = append(unset, pair[0]), append(added, pair[0]+"="+pair[1])
	}
	kept := slices.DeleteFunc(slices.Clone(environ), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return slices.Contains(unset, name)
	})
	return append(kept, added...)
}
