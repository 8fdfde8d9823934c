package run

import (
	"maps"
	"reflect"
	"strings"
	"testing"
)

func programOf(e S3Endpoint, variables string) S3Variables {
	environ := strings.Fields(variables)
	return ParseS3Source(e.Changes(ParseS3Source(environ)).Apply(environ))
}

func TestOtherServicesKeepEndpointsAndKeys(t *testing.T) {
	const user = "AWS_ENDPOINT_URL=all AWS_ENDPOINT_URL_STS=sts AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=secret AWS_SESSION_TOKEN=token " +
		"AWS_PROFILE=p AWS_DEFAULT_REGION=eu A=b"
	got := programOf(S3Endpoint{Port: 9, Keys: S3Keys{"other", "other", "other"}}, user+" NO_PROXY=corp")
	for name, want := range ParseS3Source(strings.Fields(user + " AWS_ENDPOINT_URL_S3=http://127.0.0.1:9 AWS_REGION=eu no_proxy=corp,127.0.0.1,localhost")) {
		if got[name] != want {
			t.Errorf("%s=%s, want %s", name, got[name], want)
		}
	}
	if strings.Contains(got[variable], "secret") {
		t.Errorf("the record has the secret: %s", got[variable])
	}
}

func TestKeysOfAProfile(t *testing.T) {
	for keys, profile := range map[S3Keys]string{{"id", "secret", ""}: "p", {"id", "secret", "temporary"}: ""} {
		got := programOf(S3Endpoint{Keys: keys, Region: "eu"}, "AWS_PROFILE=p")
		if _, set := got["AWS_ENDPOINT_URL"]; set || got["AWS_PROFILE"] != profile || got["AWS_REGION"] != "eu" {
			t.Errorf("got %v", got)
		}
		if found, _ := got.Keys(); found != keys {
			t.Errorf("the program has the keys %v, want %v", found, keys)
		}
	}
}

func TestInnerRunSeesTheUsersVariables(t *testing.T) {
	const user = "AWS_ENDPOINT_URL_S3=store AWS_PROFILE=p AWS_USE_FIPS_ENDPOINT=true"
	outer := S3Endpoint{Port: 9, Keys: S3Keys{"id", "secret", "token"}, Sources: []S3Source{{Scope: "/b", Folder: "/cache"}}}
	environ := outer.Changes(ParseS3Source(strings.Fields(user))).Apply(strings.Fields(user))
	environ = S3Variables{"AWS_REGION": "chosen"}.Apply(environ)
	changes, sources := ParseS3Source(environ).Undo()
	if got := ParseS3Source(changes.Apply(environ)); !maps.Equal(got, ParseS3Source(strings.Fields(user+" AWS_REGION=chosen"))) || !reflect.DeepEqual(sources, outer.Sources) {
		t.Errorf("got %v and %v", got, sources)
	}
}
