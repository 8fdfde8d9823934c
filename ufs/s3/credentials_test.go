package s3

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/test/costest"
	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/object"
	"goosefs/ufs/object/keys"
	"goosefs/ufs/options"
)

// standIn is STS, the agent of a container and the metadata service, on loopback. The id of the keys that it gives says how they were got.
type standIn struct {
	*httptest.Server
	status atomic.Int32 // not 0: the answer to everything
	asked  atomic.Int32
}

func startStandIn(t *testing.T) *standIn {
	s := &standIn{}
	s.Server = httptest.NewServer(s)
	t.Cleanup(s.Close)
	return s
}

func (s *standIn) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.asked.Add(1)
	give := func(id string) {
		fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":"s","Token":"t","Expiration":"2099-01-01T00:00:00Z"}`, id)
	}
	name, metadata := strings.CutPrefix(r.URL.Path, "/latest/meta-data/iam/security-credentials/")
	switch action := r.FormValue("Action"); {
	case s.status.Load() != 0:
		w.WriteHeader(int(s.status.Load()))
	case r.Method == http.MethodPut && r.URL.Path == "/latest/api/token":
		fmt.Fprint(w, "session")
	case metadata && r.Header.Get("X-Aws-Ec2-Metadata-Token") != "session", r.URL.Path == "/pod" && r.Header.Get("Authorization") != "of-the-pod":
		w.WriteHeader(http.StatusUnauthorized)
	case metadata && name == "":
		fmt.Fprint(w, "node")
	case metadata:
		give("instance:" + name)
	case r.URL.Path == "/pod":
		give("pod")
	case r.URL.Path == "/moved":
		http.Redirect(w, r, "/plain", http.StatusFound)
	case r.URL.Path == "/plain":
		give("plain" + r.Header.Get("Authorization"))
	case action != "":
		_, signer, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
		signer, _, _ = strings.Cut(signer, "/")
		id := signer + r.FormValue("WebIdentityToken") + ":" + r.FormValue("RoleArn")
		if r.FormValue("Policy") != "" {
			id += ":" + r.FormValue("Policy") + r.FormValue("ExternalId") + r.FormValue("RoleSessionName") + r.FormValue("DurationSeconds")
		}
		fmt.Fprintf(w, `<%[1]sResponse><%[1]sResult><Credentials><AccessKeyId>%s</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>`+
			`<Expiration>2099-01-01T00:00:00Z</Expiration></Credentials></%[1]sResult></%[1]sResponse>`, action, id)
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// setUp takes words such as NAME=value as variables, and the others as options. $URL and $DIR in values are the stand-in and the test's folder.
// Each service that may be asked is the stand-in.
func setUp(t *testing.T, words string) (given map[string]string, s *standIn, dir string) {
	dir, s = alone(t), startStandIn(t)
	t.Setenv("AWS_ENDPOINT_URL_STS", s.URL)
	write(t, filepath.Join(dir, "identity"), "h.b.s\n")
	write(t, filepath.Join(dir, "pod"), "of-the-pod\n")
	write(t, filepath.Join(dir, "keys"), "[default]\naws_access_key_id=named\naws_secret_access_key=s\n")
	write(t, filepath.Join(dir, "credentials"), "[work]\naws_access_key_id=work\naws_secret_access_key=s\n")
	write(t, filepath.Join(dir, "config"), `[profile admin]
role_arn = admin
source_profile = work
[profile node]
role_arn = admin
credential_source = Ec2InstanceMetadata
[profile tool]
credential_process = echo '{"Version":1,"AccessKeyId":"tool","SecretAccessKey":"s"}'
[profile broken]
credential_process = echo CANARY
[profile own]
region = eu-north-1
endpoint_url = http://store.localhost
`)
	words = strings.NewReplacer(
		"+env", "AWS_ACCESS_KEY_ID=env AWS_SECRET_ACCESS_KEY=s",
		"+own", accessKey+"=own "+secretKey+"=s",
		"+identity", "AWS_WEB_IDENTITY_TOKEN_FILE=$DIR/identity AWS_ROLE_ARN=of-env",
		"+pod", "AWS_CONTAINER_CREDENTIALS_FULL_URI=$URL/pod AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=$DIR/pod",
		"+instance", "AWS_EC2_METADATA_SERVICE_ENDPOINT=$URL AWS_EC2_METADATA_DISABLED=false",
	).Replace(words)
	given = map[string]string{}
	for word := range strings.FieldsSeq(words) {
		name, value, _ := strings.Cut(word, "=")
		if value = strings.NewReplacer("$URL", s.URL, "$DIR", dir).Replace(value); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, value)
		} else {
			given[name] = value
		}
	}
	return given, s, dir
}

// accessOf is what a mount gets on a host outside of the clouds.
func accessOf(t *testing.T, given map[string]string) object.Options {
	t.Helper()
	v, _, err := Options().Read(given)
	opt := object.Options{Bucket: "b", Region: v[region]}
	if err == nil {
		err = access(&opt, v, keys.Elsewhere, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	return opt
}

func TestChain(t *testing.T) {
	const classes = provider + "=org.apache.hadoop.fs.s3a."
	for _, test := range []struct{ with, id, fails string }{
		{with: "", id: ""},
		{with: "+own +env +identity +pod +instance", id: "own"},
		{with: "+env +identity AWS_PROFILE=work +pod +instance", id: "env"},
		{with: "+identity AWS_PROFILE=work +pod +instance", id: "h.b.s:of-env"},
		{with: "AWS_PROFILE=work +pod +instance", id: "work"},
		{with: "+pod +instance", id: "pod"},
		{with: "+instance", id: "instance:node"},
		{with: "+instance AWS_EC2_METADATA_DISABLED=true", id: ""},
		{with: "AWS_CONTAINER_CREDENTIALS_FULL_URI=$URL/pod AWS_CONTAINER_AUTHORIZATION_TOKEN=of-the-pod", id: "pod"},
		{with: "AWS_CONTAINER_CREDENTIALS_FULL_URI=$URL/pod", fails: "401"},
		{with: "AWS_CONTAINER_CREDENTIALS_FULL_URI=http://agent.localhost:1/pod", fails: "want a URL of https"},

		{with: "AWS_PROFILE=admin", id: "work:admin"},
		{with: "AWS_PROFILE=tool", id: "tool"},
		{with: "AWS_PROFILE=node +instance", id: "instance:node:admin"},
		{with: "AWS_PROFILE=node", fails: "asked only on EC2"},
		{with: "AWS_PROFILE=broken", fails: "credential_process"},
		{with: "AWS_PROFILE=missing", fails: `no profile "missing"`},
		{with: "AWS_PROFILE=missing +env", id: "env"},
		{with: "+env " + profile + "=work", id: "work"},
		{with: "+pod " + profile + "=own", fails: "there are none"},
		{with: "+env " + keyFile + "=$DIR/keys", id: "named"},

		{with: "+env " + keyEndpoint + "=$URL/plain", id: "plain"},
		{with: "+pod " + keyEndpoint + "=$URL/pod", id: "pod"},
		{with: "+pod " + keyEndpoint + "=$URL/plain", id: "plain"}, // without the pod's token
		{with: keyEndpoint + "=$URL/moved", fails: "302"},
		{with: keyEndpoint + "=$URL/latest/meta-data/iam/security-credentials/r", id: "instance:r"},
		{with: keyEndpoint + "=$URL/latest/meta-data/iam/security-credentials", id: "instance:node"},

		{with: "+own fs.s3a.assumed.role.arn=r", id: "own:r"},
		{with: "+own AWS_PROFILE=missing AWS_ENDPOINT_URL_STS=http://127.0.0.1:1 " + role + "=r " + stsEndpoint + "=$URL", id: "own:r"},
		{with: keyFile + "=$DIR/keys " + role + "=r", id: "named:r"},
		{with: "+pod " + role + "=r " + rolePolicy + "={} " + externalID + "=x " + roleSession + "=n " + roleDuration + "=30m", id: "pod:r:{}xn1800"},
		{with: role + "=r", fails: "there are none"},
		{with: "+own " + rolePolicy + "={}", fails: "the role that it narrows"},
		{with: "+identity " + role + "=r", id: "h.b.s:r"},
		{with: "+identity " + rolePolicy + "={}", id: "h.b.s:of-env:{}goosefs3600"},
		{with: "+identity " + role + "=r " + classes + "auth.AssumedRoleCredentialProvider", id: "h.b.s:of-env:r"},
		{with: tokenFile + "=$DIR/identity " + stsEndpoint + "=$URL", id: "h.b.s:"},
		{with: tokenFile + "=$DIR/identity", fails: "needs a role"},
		{with: tokenFile + "=$DIR/keys " + role + "=r", fails: "holds no web identity token"},
		{with: tokenFile + "=$DIR/missing " + role + "=r", fails: "no such file"},

		{with: "+own +env " + classes + "AnonymousAWSCredentialsProvider", id: ""},
		{with: "+own +env +pod " + classes + "auth.IAMInstanceCredentialsProvider", id: "pod"},
		{with: "+env " + classes + "SimpleAWSCredentialsProvider,com.amazonaws.auth.EnvironmentVariableCredentialsProvider", id: "env"},
		{with: "+own +env " + provider + "=com.amazonaws.auth.EnvironmentVariableCredentialsProvider,SimpleAWSCredentialsProvider", id: "env"},
		{with: "+env " + provider + "=com.amazonaws.auth.DefaultAWSCredentialsProviderChain", id: "env"},
		{with: "+env " + classes + "SimpleAWSCredentialsProvider", fails: "there are none"},
		{with: "+own +instance " + role + "=r " + classes + "auth.AssumedRoleCredentialProvider " + roleProvider + "=InstanceProfileCredentialsProvider", id: "instance:node:r"},
	} {
		t.Run("", func(t *testing.T) {
			given, s, _ := setUp(t, test.with)
			opt := accessOf(t, given)
			if s.asked.Load() != 0 {
				t.Errorf("%s: connected before the first request", test.with)
			}
			v, err := opt.Credentials.GetWithContext(nil)
			if v.AccessKeyID != test.id || (err != nil) != (test.fails != "") {
				t.Fatalf("%s: keys %q, %v", test.with, v.AccessKeyID, err)
			}
			if err != nil && (ufs.Errno(err) != syscall.EACCES || ufs.Retryable(err) || !strings.Contains(err.Error(), test.fails) || strings.Contains(err.Error(), "CANARY")) {
				t.Errorf("%s: %v", test.with, err)
			}
		})
	}
}

// Unless the process names it, the metadata service is asked only on EC2, and only for Amazon's endpoints. No client is used here.
func TestInstanceIsNotAskedElsewhere(t *testing.T) {
	alone(t)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "false")
	for _, test := range []struct {
		cloud    keys.Cloud
		endpoint string
		want     bool
	}{
		{keys.Amazon, amazon, true}, {keys.Amazon, "s3.eu-west-1.amazonaws.com", true},
		{keys.Amazon, "127.0.0.1:9000", false}, {keys.Amazon, "s3.amazonaws.com.example.org", false}, {keys.Amazon, "ec2-1-2-3-4.compute-1.amazonaws.com", false},
		{keys.Elsewhere, amazon, false}, {keys.Tencent, amazon, false},
	} {
		in, err := load(t.Context(), options.Values{}, mayAskInstance(test.cloud, test.endpoint))
		if err != nil || (in.instance != nil) != test.want {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

// An instance without a role reads public buckets. A service that is busy or down makes nobody anonymous.
func TestInstanceFails(t *testing.T) {
	given, s, _ := setUp(t, "+instance")
	found := accessOf(t, given).Credentials
	for _, step := range []struct {
		status int32
		id     string
	}{{http.StatusServiceUnavailable, "later"}, {http.StatusNotFound, ""}, {0, "instance:node"}, {http.StatusNotFound, "instance:node"}} {
		s.status.Store(step.status)
		found.Expire()
		v, err := found.GetWithContext(nil)
		if ufs.Retryable(err) {
			v.AccessKeyID, err = "later", nil
		}
		if err != nil || v.AccessKeyID != step.id {
			t.Errorf("%+v: %q, %v", step, v.AccessKeyID, err)
		}
	}
}

func TestBusyServices(t *testing.T) {
	for _, with := range []string{"+pod", "+identity", "+env " + role + "=r", keyEndpoint + "=$URL/plain"} {
		t.Run("", func(t *testing.T) {
			given, s, _ := setUp(t, with)
			found := accessOf(t, given).Credentials
			s.status.Store(http.StatusServiceUnavailable)
			if _, err := found.GetWithContext(nil); !ufs.Retryable(err) {
				t.Errorf("%s: %v", with, err)
			}
			s.status.Store(0)
			if v, err := found.GetWithContext(nil); err != nil || v.Expiration.Year() != 2099 {
				t.Errorf("%s: until %v, %v", with, v.Expiration, err)
			}
		})
	}
}

// The files in ~/.aws are read again when they change. Without keys in them, the mount does not turn to the next source.
func TestProfileChanges(t *testing.T) {
	given, _, dir := setUp(t, "AWS_PROFILE=work +pod")
	found := accessOf(t, given).Credentials
	for _, step := range [][2]string{{"aws_access_key_id=one\naws_secret_access_key=s", "one"}, {"aws_access_key_id=second\naws_secret_access_key=s", "second"}, {"", "second"}} {
		write(t, filepath.Join(dir, "credentials"), "[work]\n"+step[0])
		if v, err := found.GetWithContext(nil); err != nil || v.AccessKeyID != step[1] {
			t.Errorf("want %s: %q, %v", step[1], v.AccessKeyID, err)
		}
	}
}

func TestEndpointAndRegion(t *testing.T) {
	for with, want := range map[string]string{
		"AWS_REGION=eu-west-1":                                          amazon + " ", // Amazon is asked
		"AWS_REGION=cn-north-1":                                         "s3.cn-north-1.amazonaws.com.cn ",
		"AWS_ENDPOINT_URL=http://a:1":                                   "a:1 us-east-1",
		"AWS_ENDPOINT_URL=http://a:1 AWS_DEFAULT_REGION=r +own":         "a:1 r",
		"AWS_ENDPOINT_URL=http://a:1 AWS_ENDPOINT_URL_S3=https://b":     "b us-east-1",
		"AWS_ENDPOINT_URL=http://a:1 AWS_PROFILE=missing":               "a:1 us-east-1",
		"AWS_ENDPOINT_URL=http://a:1 AWS_REGION=r " + endpoint + "=c":   "c r",
		"AWS_REGION=r +own " + endpoint + "=c":                          "c us-east-1",
		"AWS_REGION=r " + endpoint + "=c " + region + "=mine":           "c mine",
		"AWS_PROFILE=own":                                               "store.localhost eu-north-1",
		"AWS_PROFILE=own AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true +env": amazon + " ",
	} {
		t.Run("", func(t *testing.T) {
			given, _, _ := setUp(t, with)
			if opt := accessOf(t, given); opt.Endpoint+" "+opt.Region != want {
				t.Errorf("%s: %q, %q", with, opt.Endpoint, opt.Region)
			}
		})
	}
}

// The process's region counts for a bucket at Amazon whose region is not told.
func TestLikelyRegion(t *testing.T) {
	for told, want := range map[string]string{"": "eu-west-1", "ap-east-1": "ap-east-1"} {
		given, _, _ := setUp(t, "+env AWS_REGION=eu-west-1")
		opt, s := accessOf(t, given), costest.Start(t)
		s.Fault = func(w http.ResponseWriter, r *http.Request) bool {
			if !r.URL.Query().Has("location") && !strings.Contains(r.Header.Get("Authorization"), "/"+want+"/") {
				t.Errorf("want %s: %s", want, r.Header.Get("Authorization"))
			}
			w.Header().Set("X-Amz-Bucket-Region", told)
			costest.Refuse(w, http.StatusForbidden, "AccessDenied", "")
			return true
		}
		opt.Endpoint, opt.Plain, opt.Bucket = s.Suffix, true, s.Bucket // in Amazon's place
		u, err := object.New(opt)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := u.Stat(t.Context(), ""); ufs.Errno(err) != syscall.EACCES || s.Asked("GET") < 2 {
			t.Errorf("%d requests, %v", s.Asked("GET"), err)
		}
		u.Close()
	}
}

// A mount without keys says what is missing where the bucket is not public, and takes keys that come later.
func TestNoKeys(t *testing.T) {
	dir, s := alone(t), costest.Start(t)
	t.Setenv("AWS_ENDPOINT_URL", "http://"+s.Suffix)
	s.Fault = func(w http.ResponseWriter, r *http.Request) bool {
		public := r.Header.Get("Authorization") == "" && (r.URL.Path == "/public" || strings.HasPrefix(r.FormValue("prefix"), "public"))
		if public && r.URL.Path == "/" {
			fmt.Fprint(w, "<ListBucketResult>")
			if r.FormValue("prefix") == "public" {
				fmt.Fprint(w, `<Contents><Key>public</Key><ETag>"e"</ETag><Size>4</Size></Contents>`)
			}
			fmt.Fprint(w, "</ListBucketResult>")
		} else if public {
			w.Header().Set("ETag", `"e"`)
			w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
			http.ServeContent(w, r, "", time.Time{}, strings.NewReader("open"))
		}
		return public
	}
	u, err := New("s3://"+s.Bucket, map[string]string{pathStyle: "false", listV1: "true"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	info, err := u.Stat(t.Context(), "public")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := ufstest.Read(t.Context(), u, "public", info.Version, 0, 4); err != nil || string(got) != "open" {
		t.Errorf("%q, %v", got, err)
	}
	if _, err := u.Stat(t.Context(), ""); ufs.Errno(err) != syscall.EACCES || !strings.Contains(err.Error(), "no keys were found") {
		t.Errorf("without keys: %v", err)
	}
	write(t, filepath.Join(dir, "credentials"), "[default]\naws_access_key_id="+s.ID+"\naws_secret_access_key="+s.Secret)
	if _, err := u.Stat(t.Context(), ""); err != nil {
		t.Errorf("with keys: %v", err)
	}
}

func TestWithOwnCredentials(t *testing.T) {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	file := filepath.Join(t.TempDir(), "config")
	text := "[profile work]\naws_access_key_id=w\naws_secret_access_key=ws\naws_session_token=wt\nregion=north\nendpoint_url=http://127.0.0.1:1\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_CONFIG_FILE", file)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file+"-none")
	for want, given := range map[string]map[string]string{"there are no keys": nil, "no profile": {profile: "home"}, "already": {accessKey: "a"}} {
		if _, _, err := WithOwnCredentials(t.Context(), given); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", given, err, want)
		}
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "e")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "es")
	for _, c := range []struct{ given, want map[string]string }{
		{nil, map[string]string{accessKey: "e", secretKey: "es", sessionToken: "", profile: ""}},
		{map[string]string{profile: "work", region: "south"},
			map[string]string{accessKey: "w", secretKey: "ws", sessionToken: "wt", profile: "", region: "south", endpoint: "http://127.0.0.1:1"}},
	} {
		got, temporary, err := WithOwnCredentials(t.Context(), c.given)
		if err != nil || !maps.Equal(got, c.want) || temporary != (c.want[sessionToken] != "") {
			t.Errorf("%v: %v, %t, %v", c.given, got, temporary, err)
		}
	}
}
