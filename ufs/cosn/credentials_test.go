package cosn

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/costest"
	"goosefs/ufs"
	"goosefs/ufs/object"
	"goosefs/ufs/object/keys"
)

// alone keeps the secrets of whoever runs the tests out of them.
func alone(t *testing.T) {
	for _, name := range []string{"COS_SECRET_ID", "COSN_SECRET_ID", "TENCENTCLOUD_SECRET_ID", "TKE_WEB_IDENTITY_TOKEN_FILE"} {
		t.Setenv(name, "")
	}
}

// standIn is the metadata service and STS, on loopback. It gives the secret of a store's owner.
func standIn(t *testing.T, s *costest.Server) string {
	secret := fmt.Sprintf(`"TmpSecretId":%q,"TmpSecretKey":%q,"Token":"temporary"`, s.ID, s.Secret)
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var asked struct{ ProviderId, RoleArn, WebIdentityToken string }
		_ = json.NewDecoder(r.Body).Decode(&asked)
		switch got := fmt.Sprint(asked, r.Header["X-Tc-Action"], r.Header["X-Tc-Region"], r.Header["Authorization"]); {
		case r.URL.Path == "/cam/security-credentials/":
			fmt.Fprint(w, "node\n")
		case r.URL.Path == "/cam/security-credentials/node":
			fmt.Fprintf(w, `{%s,"ExpiredTime":4102444800,"Code":"Success"}`, secret)
		case r.URL.Path == "/empty":
			fmt.Fprint(w, `{}`)
		case r.URL.Path != "/sts":
			w.WriteHeader(http.StatusNotFound)
		case asked.RoleArn == "busy":
			fmt.Fprint(w, `{"Response":{"Error":{"Code":"RequestLimitExceeded"}}}`)
		case got == "{cls-1 reader h.b.s} [AssumeRoleWithWebIdentity] [ap-x] [SKIP]":
			fmt.Fprintf(w, `{"Response":{"Credentials":{%s},"ExpiredTime":4102444800}}`, secret)
		default:
			fmt.Fprint(w, `{"Response":{"Error":{"Code":"UnauthorizedOperation","Message":"no"}}}`)
		}
	}))
	t.Cleanup(service.Close)
	return service.URL
}

func TestRoles(t *testing.T) {
	s := costest.Start(t)
	s.Fault = func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Header.Get("X-Amz-Security-Token") != "temporary" {
			t.Errorf("%s %s has no token", r.Method, r.URL)
		}
		return false
	}
	service, token := standIn(t, s), filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("h.b.s\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	pod := "TKE_WEB_IDENTITY_TOKEN_FILE=" + token + " TKE_PROVIDER_ID=cls-1 TKE_REGION=ap-x TKE_ROLE_ARN="
	for with, fails := range map[string]string{
		keyEndpoint + "=" + service + "/cam/security-credentials/":     "",
		keyEndpoint + "=" + service + "/cam/security-credentials/node": "",
		keyEndpoint + "=" + service + "/none/security-credentials":     "the instance has no role",
		keyEndpoint + "=" + service + "/cam/security-credentials/x":    "404",
		keyEndpoint + "=" + service + "/empty":                         "no secret",
		pod + "reader":                                                 "",
		pod + "admin":                                                  "UnauthorizedOperation",
		pod + "busy":                                                   "RequestLimitExceeded",
		pod + "reader TKE_WEB_IDENTITY_TOKEN_FILE=" + token + "s":      "no such file",
		pod + "reader COS_SECRET_ID=a COS_SECRET_KEY=b " + provider + "=org.apache.hadoop.fs.auth.OIDCRoleArnCredentialsProvider":       "",
		pod + "admin TENCENTCLOUD_SECRET_ID=" + s.ID + " TENCENTCLOUD_SECRET_KEY=" + s.Secret + " TENCENTCLOUD_SESSION_TOKEN=temporary": "",
	} {
		t.Run("", func(t *testing.T) {
			alone(t)
			t.Setenv("COS_STS_ENDPOINT", service+"/sts")
			given := map[string]string{suffix: s.Suffix, https: "false"}
			for word := range strings.FieldsSeq(with) {
				if name, value, _ := strings.Cut(word, "="); strings.Contains(name, ".") {
					given[name] = value
				} else {
					t.Setenv(name, value)
				}
			}
			opt, err := configure("cosn://"+s.Bucket, given, nil)
			if err != nil {
				t.Fatal(err)
			}
			if _, err = opt.Credentials.GetWithContext(nil); fails != "" {
				if ufs.Errno(err) != syscall.EACCES || !strings.Contains(err.Error(), fails) || ufs.Retryable(err) != (fails == "RequestLimitExceeded") {
					t.Errorf("%s: %v", with, err)
				}
				return
			}
			u, err := object.New(opt)
			if err != nil {
				t.Fatal(err)
			}
			defer u.Close()
			if _, err := u.Stat(t.Context(), ""); err != nil {
				t.Errorf("%s: %v", with, err)
			}
		})
	}
}

func TestInstanceIsNotAskedElsewhere(t *testing.T) {
	const own = "cos.ap-guangzhou.myqcloud.com"
	if !mayAskInstance(keys.Tencent, own) || mayAskInstance(keys.Elsewhere, own) || mayAskInstance(keys.Amazon, own) ||
		mayAskInstance(keys.Tencent, "cos.localhost:1") || mayAskInstance(keys.Tencent, own+".example.org") {
		t.Error("want only Tencent's machines and endpoints")
	}
}
