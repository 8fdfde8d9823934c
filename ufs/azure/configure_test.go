package azure

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/conf"
	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/object"
	"goosefs/ufs/object/azstore"
	"goosefs/ufs/object/keys"
)

// inMemory serves requests without a connection, whatever their address.
type inMemory http.HandlerFunc

func (serve inMemory) RoundTrip(r *http.Request) (*http.Response, error) {
	w, got := httptest.NewRecorder(), r.Clone(r.Context())
	got.Header = http.Header{}
	for name, values := range r.Header {
		got.Header[http.CanonicalHeaderKey(name)] = values
	}
	if serve(w, got); r.Context().Err() != nil {
		return nil, context.Cause(r.Context())
	}
	response := w.Result()
	response.Request = r
	return response, nil
}

// pairs reads names and values that spaces separate.
func pairs(text string) map[string]string {
	all := map[string]string{}
	for _, pair := range strings.Fields(text) {
		name, value, _ := strings.Cut(pair, "=")
		all[name] = value
	}
	return all
}

func TestConfigure(t *testing.T) {
	const (
		team     = "abfss://c@team.dfs.core.windows.net/d"
		azure    = "https://team.blob.core.windows.net "
		key      = "Q0FOQVJZ" // CANARY
		identity = " AZURE_TENANT_ID=t AZURE_CLIENT_ID=c AZURE_CLIENT_SECRET=CANARY"
	)
	for _, c := range []struct{ uri, options, env, want string }{
		{team, "", "", azure + "none"},
		{"wasb://c@team.blob.core.chinacloudapi.cn", "", "", "https://team.blob.core.chinacloudapi.cn none"},
		{"az://c/d", "", "AZURE_STORAGE_ACCOUNT_NAME=team AZURE_STORAGE_KEY=" + key, azure + "key"},
		{"abfs://c/d", accountName + "=Team", "AZURE_STORAGE_SAS_TOKEN=?sv=1&sig=CANARY", azure + "sas"},
		{"az://c", "", "AZURE_STORAGE_CONNECTION_STRING=UseDevelopmentStorage=true", "http://127.0.0.1:10000/devstoreaccount1 key"},
		{"az://c", connectionString + `="BlobEndpoint=https://team.blob.core.windows.net/;SharedAccessSignature=sv=1&sig=CANARY"`, "", azure + "sas"},
		{team, accountKey + ".team.dfs.core.windows.net=" + key, "", azure + "key"},
		{team, accountKey + ".teamb.dfs.core.windows.net=" + key, "", azure + "none"},
		{team, "fs.azure.sas.c.team.blob.core.windows.net=sig=CANARY", "AZURE_STORAGE_KEY=" + key, azure + "sas"},
		{team, "fs.azure.sas.other.team.blob.core.windows.net=sig=CANARY", "", azure + "none"},
		{team, "", "AZURE_STORAGE_ACCOUNT=other AZURE_STORAGE_KEY=" + key, azure + "none"},
		{team, "", "AZURE_STORAGE_CONNECTION_STRING=AccountName=other;AccountKey=" + key + identity, azure + "token"},
		{team, authType + "=OAuth", "AZURE_STORAGE_KEY=" + key + identity, azure + "token"},
		{team, authType + "=anonymous", identity, azure + "none"},

		// What a bearer can use goes to no endpoint that an option names.
		{team, endpoint + "=https://example.org", "AZURE_STORAGE_SAS_TOKEN=sig=CANARY" + identity, "https://example.org none"},
		{team, endpoint + "=http://team.blob.core.windows.net", identity, "http://team.blob.core.windows.net none"},
		{team, tokenURL + "=https://example.org/t/oauth2/token", identity, azure + "none"},
		{team, endpoint + "=https://example.org " + providerType + "=org.apache.MsiTokenProvider", "IDENTITY_ENDPOINT=http://127.0.0.1:1 IDENTITY_HEADER=h", "no such identity"},

		{team, providerType + "=MsiTokenProvider", "", "no such identity"},
		{team, providerType + "=RefreshTokenBasedTokenProvider", "", "is not supported"},
		{team, clientSecret + "=CANARY", "", "needs a tenant"},
		{team, authType + "=Custom", "", "none of SharedKey"},
		{team, authType + "=SharedKey", "", "there is no key"},
		{team, accountKey + "=CANARY!", "", "not in base64"},
		{team, sasToken + "=CANARY", "", "want a SAS"},
		{team, connectionString + "=CANARY", "", "want a connection string"},
		{team, connectionString + "=AccountName=other;AccountKey=" + key, "", "is for the account other"},
		{team, endpoint + "=https://h/?sig=CANARY", "", "without a query"},
		{team, accessTier + "=Archive", "", "none of Hot"},
		{team, "fs.azure.account.keyprovider.team=CANARY", "", "security"},
		{team + "?sv=1&sig=CANARY", "", "", "a SAS must not be in the URI"},
		{"az://team:CANARY@c/d", "", "", "keys must not be in the URI"},
		{"az://c/d", "", "", "no storage account is named"},
		{"az://team.blob.core.windows.net/c", "", "", "the name of a container"},
		{"abfs://c@example.org", "", "", "want a host such as"},
	} {
		opt, err := configure(c.uri, pairs(c.options), hostWith(pairs(c.env)), nil)
		got := fmt.Sprint(opt.URI, err)
		if config, _ := opt.Backend.(azstore.Config); err == nil {
			how := map[bool]string{config.Key != nil: "key", config.SAS != nil: "sas", config.Tokens != nil: "token"}
			got = config.Service + " " + cmp.Or(how[true], "none")
		}
		if !strings.Contains(got, c.want) || strings.Contains(got, "CANARY") {
			t.Errorf("%s with %s and %s: %s, want %s", c.uri, c.options, c.env, got, c.want)
		}
	}
}

func TestSecretOptionsAreHidden(t *testing.T) {
	for _, o := range Options() {
		for _, name := range append(o.Aliases, o.Name) {
			if o.Secret && !conf.IsSecret(name) {
				t.Errorf("%s would be shown", name)
			}
		}
	}
}

// entra is a stand-in for Microsoft Entra ID, and for the service of managed identities. A token names what was presented for it.
func entra(w http.ResponseWriter, r *http.Request) {
	presented := r.FormValue("client_secret") + r.FormValue("client_assertion")
	switch at := "https://" + r.URL.Host + "/tenant"; {
	case strings.HasSuffix(r.URL.Path, "openid-configuration"):
		fmt.Fprintf(w, `{"token_endpoint": "%s/oauth2/v2.0/token", "authorization_endpoint": "%[1]s/authorize", "issuer": "%[1]s/v2.0"}`, at)
		return
	case presented == "CANARY", r.FormValue("client_id") == "unassigned":
		http.Error(w, `{"error": "invalid_client", "error_description": "AADSTS7000215: Invalid secret CANARY"}`, http.StatusBadRequest)
		return
	case r.Method == http.MethodGet:
		presented = "managed" + r.Header.Get("X-Identity-Header")
	}
	fmt.Fprintf(w, `{"access_token": %q, "token_type": "Bearer", "expires_in": 3600, "resource": "https://storage.azure.com"}`, presented)
}

// No identity here is asked for over a network, except one of a server on loopback.
func TestIdentities(t *testing.T) {
	dir, local := t.TempDir(), httptest.NewServer(http.HandlerFunc(entra))
	defer local.Close()
	cli := fmt.Sprintf("#!/bin/sh\necho '{\"accessToken\": \"login\", \"expires_on\": %d}'\n", time.Now().Add(time.Hour).Unix())
	must(t, os.WriteFile(filepath.Join(dir, "az"), []byte(cli), 0o755), os.WriteFile(filepath.Join(dir, "azureProfile.json"), nil, 0o644),
		os.WriteFile(filepath.Join(dir, "token"), []byte("federated\n"), 0o644))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	const ids = "AZURE_TENANT_ID=tenant AZURE_CLIENT_ID=c "
	for name, c := range map[string]struct {
		options, env string
		cloud        keys.Cloud
		want         string
	}{
		"principal":          {"", ids + "AZURE_CLIENT_SECRET=secret", keys.Azure, "Bearer secret"},
		"Hadoop's principal": {clientID + "=c " + clientSecret + "=given " + tokenURL + "=https://login.invalid/tenant/oauth2/token", "", 0, "Bearer given"},
		"wrong secret":       {"", ids + "AZURE_CLIENT_SECRET=CANARY", 0, "service principal: the service answered 400 Bad Request (AADSTS7000215)"},
		"workload":           {"", ids + "AZURE_FEDERATED_TOKEN_FILE=" + dir + "/token", 0, "Bearer federated"},
		"no token file":      {"", ids + "AZURE_FEDERATED_TOKEN_FILE=" + dir + "/none", 0, "none: no such file"},
		"no certificate":     {"", ids + "AZURE_CLIENT_CERTIFICATE_PATH=" + dir + "/token", 0, "service principal: " + dir},
		"machine":            {"", "AZURE_CLIENT_ID=of-the-machine", keys.Azure, "Bearer managed"},
		"App Service":        {"", "AZURE_CLIENT_ID=of-the-app IDENTITY_HEADER=-app IDENTITY_ENDPOINT=" + local.URL, 0, "Bearer managed-app"},
		"machine without":    {"", "AZURE_CLIENT_ID=unassigned", keys.Azure, "no credentials were found"},
		"login on a machine": {"", "AZURE_CLIENT_ID=unassigned AZURE_CONFIG_DIR=" + dir, keys.Azure, "Bearer login"},
		"elsewhere":          {"", "AZURE_CLIENT_ID=of-no-machine", 0, "no credentials were found"},
	} {
		t.Run(name, func(t *testing.T) {
			env := pairs(c.env + " AZURE_STORAGE_SERVICE_ENDPOINT=http://store.invalid/team HOME=" + t.TempDir())
			h, got := hostWith(env), ""
			if h.cloud = c.cloud; env["IDENTITY_ENDPOINT"] == "" {
				h.transport = inMemory(entra)
			}
			for _, name := range []string{"IDENTITY_ENDPOINT", "IDENTITY_HEADER", "IMDS_ENDPOINT", "MSI_ENDPOINT"} { // the library reads these itself
				if t.Setenv(name, env[name]); env[name] == "" {
					os.Unsetenv(name)
				}
			}
			u := mountOn(t, h, "az://c", pairs(c.options), func(o *object.Options) {
				o.Transport = inMemory(func(w http.ResponseWriter, r *http.Request) {
					if got = r.Header.Get("Authorization"); got == "" {
						refuse(w, http.StatusNotFound, "ResourceNotFound")
					}
					io.WriteString(w, "<EnumerationResults><Blobs/></EnumerationResults>")
				})
			})
			if _, err := u.Stat(t.Context(), ""); err != nil {
				ufstest.WantErrno(t, err, syscall.EACCES)
				got = fmt.Sprint(err, ufs.Retryable(err))
			}
			if !strings.Contains(got, c.want) || strings.Contains(got, "CANARY") || strings.HasSuffix(got, "true") {
				t.Errorf("%s, want %s", got, c.want)
			}
		})
	}
}
