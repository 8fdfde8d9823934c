package azure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"goosefs/ufs/object"
	"goosefs/ufs/object/azstore"
	"goosefs/ufs/object/keys"
	"goosefs/ufs/options"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/cloud"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// The library's default chain probes the metadata address on any machine. So the chain is built here, of the kinds of identities for
// which the options, the environment or the firmware give a sign.

const (
	scope           = "https://storage.azure.com/.default"
	metadataAddress = "169.254.169.254"
)

// kind is a kind of identity.
type kind string

const (
	principal kind = "service principal"
	workload  kind = "workload identity"
	managed   kind = "managed identity"
	azLogin   kind = "az login"
)

// providers are Hadoop's classes, and one for the Azure CLI.
func providers() map[string][]kind {
	return map[string][]kind{
		"ClientCredsTokenProvider": {principal}, "WorkloadIdentityTokenProvider": {workload}, "MsiTokenProvider": {managed}, "AzureCliTokenProvider": {azLogin},
	}
}

// identity is what the options and the host say of the identities of a mount.
type identity struct {
	authority, tenant, client string
	secret, tokenFile         string
	certificate, password     string // a file, instead of the secret
	hasMetadata, hasLogin     bool
	metadata                  []netip.Prefix // reserved addresses at which the service of managed identities may be asked
	transport                 http.RoundTripper
}

// identityOf reads the options, and the host if the mount may use its identities.
func identityOf(a account, v options.Values, h host) (identity, error) {
	id := identity{
		authority: cmp.Or(h.env("AZURE_AUTHORITY_HOST"), authorityOf(a.service.Hostname()), publicAuthority), transport: h.transport,
		tenant: cmp.Or(v[tenantID], h.env("AZURE_TENANT_ID")), client: cmp.Or(v[clientID], h.env("AZURE_CLIENT_ID")), secret: v[clientSecret], tokenFile: v[tokenFile],
	}
	trusted := a.trusted
	if v[tokenURL] != "" {
		u, err := url.Parse(v[tokenURL])
		if err != nil || u.Scheme != "https" || !strings.Contains(u.Path, "/oauth2/") {
			return id, errors.New("option " + tokenURL + ": want https://HOST/TENANT/oauth2/token")
		}
		named := "https://" + u.Host + "/"
		trusted = trusted && named == strings.TrimSuffix(id.authority, "/")+"/" // it would get the process's secret
		id.authority, id.tenant = named, strings.Split(u.Path, "/")[1]
	}
	if !trusted {
		return id, nil
	}
	if id.secret == "" && id.tokenFile == "" {
		id.secret, id.tokenFile = h.env("AZURE_CLIENT_SECRET"), h.env("AZURE_FEDERATED_TOKEN_FILE")
		id.certificate, id.password = h.env("AZURE_CLIENT_CERTIFICATE_PATH"), h.getenv("AZURE_CLIENT_CERTIFICATE_PASSWORD")
	}
	if h.cloud == keys.Azure {
		id.hasMetadata, id.metadata = true, []netip.Prefix{netip.MustParsePrefix(metadataAddress + "/32")}
	}
	if service := h.env("IDENTITY_ENDPOINT"); service != "" && h.env("IDENTITY_HEADER", "IMDS_ENDPOINT") != "" { // App Service, Container Apps, Arc
		_, named, err := keys.ParseURL("IDENTITY_ENDPOINT", service)
		if err != nil {
			return id, err
		}
		id.hasMetadata, id.metadata = true, named
	}
	_, err := os.Stat(filepath.Join(cmp.Or(h.env("AZURE_CONFIG_DIR"), filepath.Join("/", h.env("HOME"), ".azure")), "azureProfile.json"))
	id.hasLogin = err == nil
	return id, nil
}

// available returns the kinds that there is a sign of, in the order in which they are tried.
func (id identity) available() (kinds []kind) {
	for _, k := range []struct {
		kind  kind
		found bool
	}{{principal, id.secret+id.certificate != ""}, {workload, id.tokenFile != ""}, {managed, id.hasMetadata}, {azLogin, id.hasLogin}} {
		if k.found {
			kinds = append(kinds, k.kind)
		}
	}
	return kinds
}

// tokensOf finds the mount's source of tokens; nil if there is none, and none is required.
func tokensOf(a account, v options.Values, h host, required bool, log *slog.Logger) (azstore.Tokens, error) {
	id, err := identityOf(a, v, h)
	if err != nil {
		return nil, err
	}
	kinds := id.available()
	wanted, err := keys.Classes(providerType, v[providerType], providers())
	if len(wanted) > 0 {
		kinds = slices.DeleteFunc(wanted, func(k kind) bool { return !slices.Contains(kinds, k) })
	}
	switch required = required || v[providerType]+v[clientID] != ""; {
	case err != nil, len(kinds) == 0 && !required:
		return nil, err
	case len(kinds) == 0:
		return nil, errors.New("there is no such identity here: set " + clientSecret + " or " + tokenFile + "; the identities of the process and the machine are only for Azure's own endpoints")
	case (kinds[0] == principal || kinds[0] == workload) && (id.tenant == "" || id.client == ""):
		return nil, fmt.Errorf("a %s needs a tenant and an application id: set AZURE_TENANT_ID and AZURE_CLIENT_ID, or the options %s and %s", kinds[0], tenantID, clientID)
	}
	c := &chain{id: id, kinds: kinds, required: required}
	return tokens{keys.Renewed(c.fetch, log)}, nil
}

// tokens implements [azstore.Tokens].
type tokens struct{ *credentials.Credentials }

// Token implements [azstore.Tokens].
func (t tokens) Token() (string, error) {
	v, err := t.GetWithContext(nil)
	return v.SessionToken, err
}

// chain fetches tokens. Once a kind has given one, it stays the mount's identity. It is for one goroutine at a time.
type chain struct {
	id       identity
	kinds    []kind
	required bool // anonymous requests will not do
}

func (c *chain) fetch(ctx context.Context) (credentials.Value, error) {
	for i, k := range c.kinds {
		token, err := c.id.token(ctx, k)
		switch {
		case err == nil:
			c.kinds, c.required = c.kinds[i:i+1], true
			return credentials.Value{SessionToken: token.Token, Expiration: token.ExpiresOn}, nil
		case k != managed || !errors.Is(err, keys.Refusal(http.StatusBadRequest)) || c.required && i == len(c.kinds)-1: // 400: the machine has none
			return credentials.Value{}, fmt.Errorf("%s: %w", k, err)
		}
	}
	return credentials.Value{}, nil
}

// token gets a new token. The library's credential is made for each, so that files are read again and no cache of its own is in the way.
func (id identity) token(ctx context.Context, k kind) (azcore.AccessToken, error) {
	link := &exchange{next: id.transport}
	if link.next == nil && k == managed {
		link.next = keys.Local(0, id.metadata...).Transport
	} else if link.next == nil {
		link.next = object.Client(netip.Addr{}).Transport
	}
	credential, err := id.credential(k, azcore.ClientOptions{
		Transport: link, Retry: policy.RetryOptions{MaxRetries: -1, TryTimeout: 20 * time.Second}, Cloud: cloud.Configuration{ActiveDirectoryAuthorityHost: id.authority},
	})
	if err != nil {
		return azcore.AccessToken{}, err
	}
	token, err := credential.GetToken(ctx, policy.TokenRequestOptions{Scopes: []string{scope}})
	switch {
	case err == nil:
		return token, nil
	case link.failure == nil:
		return token, errors.New(strings.Join(strings.Fields(err.Error()), " "))
	}
	if code := entraCode.FindString(err.Error()); code != "" {
		return token, fmt.Errorf("%w (%s)", link.failure, code)
	}
	return token, link.failure
}

// entraCode finds the code of a refusal, which is all of its text that is sure to hold no secret.
var entraCode = regexp.MustCompile(`AADSTS\d+`)

func (id identity) credential(k kind, client azcore.ClientOptions) (azcore.TokenCredential, error) {
	switch {
	case k == azLogin:
		return azidentity.NewAzureCLICredential(&azidentity.AzureCLICredentialOptions{TenantID: id.tenant})
	case k == managed:
		options := &azidentity.ManagedIdentityCredentialOptions{ClientOptions: client}
		if id.client != "" {
			options.ID = azidentity.ClientID(id.client)
		}
		return azidentity.NewManagedIdentityCredential(options)
	case k == workload:
		read := func(context.Context) (string, error) {
			assertion, err := os.ReadFile(id.tokenFile)
			return strings.TrimSpace(string(assertion)), err
		}
		return azidentity.NewClientAssertionCredential(id.tenant, id.client, read, &azidentity.ClientAssertionCredentialOptions{ClientOptions: client, DisableInstanceDiscovery: true})
	case id.secret != "":
		return azidentity.NewClientSecretCredential(id.tenant, id.client, id.secret, &azidentity.ClientSecretCredentialOptions{ClientOptions: client, DisableInstanceDiscovery: true})
	}
	file, err := os.ReadFile(id.certificate)
	if err != nil {
		return nil, err
	}
	certificates, key, err := azidentity.ParseCertificates(file, []byte(id.password))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", id.certificate, err)
	}
	return azidentity.NewClientCertificateCredential(id.tenant, id.client, certificates, key, &azidentity.ClientCertificateCredentialOptions{ClientOptions: client, DisableInstanceDiscovery: true})
}

// exchange sends the requests for one token, and keeps the failure of the last. The library's errors do not say whether that may pass.
type exchange struct {
	next    http.RoundTripper
	failure error
}

// Do implements [policy.Transporter]. It follows no redirect.
func (e *exchange) Do(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Close = true
	response, err := e.next.RoundTrip(r)
	if e.failure = err; err == nil && response.StatusCode != http.StatusOK {
		e.failure = keys.Refusal(response.StatusCode)
	}
	return response, err
}
