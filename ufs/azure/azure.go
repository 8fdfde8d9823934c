// Package azure is the under file system of a container of Azure Blob Storage or ADLS Gen2:
//
//	az://container/prefix
//	abfs[s]://container@account.dfs.core.windows.net/prefix
//	wasb[s]://container@account.blob.core.windows.net/prefix
//
// It finds the account, its endpoint and the credentials. Package azstore makes the requests, and package object a file system of them.
package azure

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"

	"goosefs/ufs/object"
	"goosefs/ufs/object/azstore"
	"goosefs/ufs/object/keys"
	"goosefs/ufs/options"
)

// host is what a mount may take from its process and its machine.
type host struct {
	getenv    func(string) string
	cloud     keys.Cloud
	transport http.RoundTripper // carries the requests for tokens in place of connections; nil: none
}

// New mounts a prefix of a container by its URI. It does not connect.
func New(uri string, given map[string]string, log *slog.Logger) (*object.UFS, error) {
	opt, err := configure(uri, given, host{getenv: os.Getenv, cloud: keys.CloudOf(os.DirFS("/sys"))}, log)
	if err != nil {
		return nil, object.Refused(opt.URI, err)
	}
	return object.New(opt)
}

// env returns the first of some variables that is set.
func (h host) env(names ...string) string {
	for _, name := range names {
		if value := strings.TrimSpace(h.getenv(name)); value != "" {
			return value
		}
	}
	return ""
}

// configure reads the URI and the options of a mount.
func configure(uri string, given map[string]string, h host, log *slog.Logger) (object.Options, error) {
	at, err := parseURI(uri)
	opt := object.Options{
		URI: at.shown, Bucket: at.container, Prefix: at.prefix, Logger: log,
		Conditional: true, SingleRemovals: true, OpaqueMarkers: true, UndatedDeletions: true, LongestKey: 1024, MostCopy: 1 << 50,
		RFC3339Times: true, ASCIIMetadata: true, MostMetadata: 8 << 10,
	}
	if err != nil {
		return opt, err
	}
	v, _, err := Options().Read(given)
	if err == nil {
		err = transfers().Read(&opt, v)
	}
	if err == nil {
		opt.Storage, err = tierOf(v.Or(accessTier, ""))
	}
	if err != nil {
		return opt, err
	}
	a, err := findAccount(at, v, h)
	if err != nil {
		return opt, err
	}
	config := azstore.Config{Service: a.service.String(), Container: at.container, Prefix: strings.TrimPrefix(at.prefix+"/", "/"), NoKeys: remedy}
	err = authorize(&config, a, forAccount(v, a.name, at.container), h, log)
	opt.Endpoint, opt.Plain, opt.Backend = a.service.Host+a.service.Path, a.service.Scheme == "http", config
	return opt, err
}

func tierOf(name string) (string, error) {
	tiers := []string{"", "Hot", "Cool", "Cold"}
	if i := slices.IndexFunc(tiers, func(tier string) bool { return strings.EqualFold(tier, name) }); i >= 0 {
		return tiers[i], nil
	}
	return "", errors.New("option " + accessTier + ": none of Hot, Cool, Cold")
}

// location is what a URI says.
type location struct {
	shown             string // without what might be a secret
	container, prefix string
	account, host     string // of the blob service; "": the URI does not say
}

func parseURI(uri string) (at location, err error) {
	scheme, rest, _ := strings.Cut(uri, "://")
	if before, query, _ := strings.Cut(rest, "?"); strings.Contains("&"+strings.ToLower(query), "&sig=") {
		rest, err = before, errors.New("a SAS must not be in the URI, which every user can see: give it as the option "+sasToken+", or in AZURE_STORAGE_SAS_TOKEN")
	}
	authority, path, _ := strings.Cut(rest, "/")
	container, host, named := strings.Cut(strings.ToLower(authority), "@")
	if !named || strings.Contains(container, ":") { // which has a password, and is refused
		shown, container, prefix, invalid := object.ParseURI(scheme + "://" + rest)
		at = location{shown: shown, container: container, prefix: prefix}
		return at, cmp.Or(err, invalid, checkContainer(container))
	}
	_, _, prefix, invalid := object.ParseURI(scheme + "://" + container + "/" + path)
	at = location{shown: strings.TrimSuffix(scheme+"://"+authority+"/"+prefix, "/"), container: container, prefix: prefix}
	if at.account, _, _ = strings.Cut(host, "."); host != at.account {
		if at.host = strings.Replace(host, ".dfs.", ".blob.", 1); !strings.Contains(at.host, ".blob.") {
			invalid = errors.New("want a host such as ACCOUNT.dfs.core.windows.net; name any other server by the option " + endpoint)
		}
	}
	return at, cmp.Or(err, invalid, checkContainer(container))
}

var (
	containerPattern = regexp.MustCompile(`^\$?[a-z0-9][a-z0-9-]*$`)
	accountPattern   = regexp.MustCompile(`^[a-z0-9][a-z0-9-]*$`)
)

func checkContainer(name string) error {
	if !containerPattern.MatchString(name) {
		return errors.New("the name of a container has only small letters, digits and hyphens: write az://container/prefix, or abfss://container@account.dfs.core.windows.net/prefix")
	}
	return nil
}

// account is the storage account of a mount.
type account struct {
	name    string
	service *url.URL
	// trusted says that the service is Azure's, or that the process's environment names it. Whoever sees a SAS or a token can use it, so
	// no other one gets those of the process.
	trusted bool

	given, ambient connection // the secrets of the option's connection string, and those of the environment if they are for this account
}

// findAccount decides on the account and its endpoint: by the URI, the options, and then the environment.
func findAccount(at location, v options.Values, h host) (a account, err error) {
	if a.given, err = parseConnection(v[connectionString]); err != nil {
		return a, fmt.Errorf("option %s: %w", connectionString, err)
	}
	if a.ambient, err = parseConnection(h.env("AZURE_STORAGE_CONNECTION_STRING")); err != nil {
		return a, fmt.Errorf("AZURE_STORAGE_CONNECTION_STRING: %w", err)
	}
	variables := connection{
		account: strings.ToLower(h.env("AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_ACCOUNT")), service: h.env("AZURE_STORAGE_SERVICE_ENDPOINT"),
		key: h.env("AZURE_STORAGE_ACCOUNT_KEY", "AZURE_STORAGE_KEY"), sas: h.env("AZURE_STORAGE_SAS_TOKEN"),
	}
	named := cmp.Or(v.Or(endpoint, ""), at.host, a.given.service)
	a.name = cmp.Or(at.account, strings.ToLower(v.Or(accountName, "")), a.given.account, accountAt(named), a.ambient.account, variables.account, accountAt(variables.service))
	switch {
	case a.name == "":
		return a, errors.New("no storage account is named: set AZURE_STORAGE_ACCOUNT_NAME or the option " + accountName + ", or write abfss://container@account.dfs.core.windows.net/prefix")
	case !accountPattern.MatchString(a.name):
		return a, errors.New("the name of a storage account has only small letters and digits")
	case a.given.account != "" && a.given.account != a.name:
		return a, fmt.Errorf("option %s is for the account %s, not %s", connectionString, a.given.account, a.name)
	}
	a.ambient = a.ambient.forAccount(a.name).or(variables.forAccount(a.name))
	if v.Or(endpoint, "") == "" { // so that one URI serves for Azure, and for the emulator of a connection string
		named = cmp.Or(a.given.service, a.ambient.service, at.host)
	}
	if a.service, err = parseService(cmp.Or(named, a.name+".blob.core.windows.net")); err != nil {
		return a, err
	}
	ambient, _ := parseService(a.ambient.service) // nil if there is none
	a.trusted = a.service.Scheme == "https" && authorityOf(a.service.Hostname()) != "" || ambient != nil && *ambient == *a.service
	return a, nil
}

// parseService reads the endpoint of a blob service.
func parseService(text string) (*url.URL, error) {
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(strings.TrimRight(text, "/"))
	if err != nil || u.Host == "" || u.RawQuery != "" || u.Fragment != "" || u.User != nil || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("the endpoint is no URL of http or https without a query, such as https://ACCOUNT.blob.core.windows.net or http://127.0.0.1:10000/devstoreaccount1")
	}
	u.Host = strings.Replace(strings.ToLower(u.Host), ".dfs.", ".blob.", 1)
	return u, nil
}

// accountAt returns the account that an endpoint names, by its host or as its path; "" if it names none.
func accountAt(service string) string {
	u, err := parseService(service)
	if err != nil {
		return ""
	}
	if name, rest, _ := strings.Cut(u.Host, "."); strings.Contains("."+rest, ".blob.") {
		return name
	}
	return strings.Trim(u.Path, "/")
}

// authorityOf returns the host of Microsoft Entra ID in the cloud of a blob service; "" if the service is not Azure's.
func authorityOf(host string) string {
	for domain, authority := range map[string]string{
		".blob.core.windows.net":       publicAuthority,
		".blob.storage.azure.net":      publicAuthority,
		".blob.core.usgovcloudapi.net": "https://login.microsoftonline.us/",
		".blob.core.chinacloudapi.cn":  "https://login.chinacloudapi.cn/",
	} {
		if strings.HasSuffix(host, domain) {
			return authority
		}
	}
	return ""
}

const publicAuthority = "https://login.microsoftonline.com/"

// The options that are read, by the first of their names.
const (
	accountName      = "goosefs.underfs.azure.account"
	endpoint         = "goosefs.underfs.azure.endpoint"
	connectionString = "goosefs.underfs.azure.connection.string"
	accessTier       = "goosefs.underfs.azure.access.tier"

	accountKey   = "fs.azure.account.key"
	sasToken     = "fs.azure.sas.fixed.token"
	wasbSAS      = "fs.azure.sas"
	authType     = "fs.azure.account.auth.type"
	providerType = "fs.azure.account.oauth.provider.type"
	clientID     = "fs.azure.account.oauth2.client.id"
	clientSecret = "fs.azure.account.oauth2.client.secret"
	tokenURL     = "fs.azure.account.oauth2.client.endpoint"
	tenantID     = "fs.azure.account.oauth2.msi.tenant"
	tokenFile    = "fs.azure.account.oauth2.token.file"
)

func transfers() keys.OptionNames {
	return keys.OptionNames{PartSize: "goosefs.underfs.azure.upload.part.size", Uploads: "goosefs.underfs.azure.upload.threads", Connections: "goosefs.underfs.azure.connections.max"}
}

// Options are all the options of a mount of Azure Blob Storage, as the users of Hadoop write them.
func Options() options.Table {
	perAccount := func(o options.Option) options.Option {
		o.Aliases = append(o.Aliases, o.Name+".{host}")
		return o
	}
	return slices.Concat(options.Table{
		{Name: accountName, Default: "the URI's, the connection string's, $AZURE_STORAGE_ACCOUNT_NAME or $AZURE_STORAGE_ACCOUNT", Meaning: "storage account"},
		{Name: endpoint, Default: "the URI's, the connection string's, $AZURE_STORAGE_SERVICE_ENDPOINT, or ACCOUNT.blob.core.windows.net",
			Meaning: "URL of the blob service, without the container; Azurite's ends in the account"},
		{Name: connectionString, Secret: true, Default: "$AZURE_STORAGE_CONNECTION_STRING", Meaning: "account, endpoint, and key or SAS in one"},
		perAccount(options.Option{Name: accountKey, Secret: true, Default: "$AZURE_STORAGE_ACCOUNT_KEY or $AZURE_STORAGE_KEY", Meaning: "key of the account"}),
		perAccount(options.Option{Name: sasToken, Aliases: []string{wasbSAS + ".{container}.{account}.blob.{domain}"}, Secret: true, Default: "$AZURE_STORAGE_SAS_TOKEN", Meaning: "shared access signature"}),
		perAccount(options.Option{Name: clientID, Default: "$AZURE_CLIENT_ID", Meaning: "application id of a service principal or workload identity, or that of a user-assigned managed identity"}),
		perAccount(options.Option{Name: clientSecret, Secret: true, Default: "$AZURE_CLIENT_SECRET", Meaning: "secret of the service principal"}),
		perAccount(options.Option{Name: tokenFile, Default: "$AZURE_FEDERATED_TOKEN_FILE", Meaning: "file with the token of a workload identity, instead of that secret"}),
		perAccount(options.Option{Name: tenantID, Default: "$AZURE_TENANT_ID", Meaning: "tenant of the identity"}),
		perAccount(options.Option{Name: tokenURL, Default: "at $AZURE_AUTHORITY_HOST, or that of the account's cloud", Meaning: "https://HOST/TENANT/oauth2/token, instead of the tenant"}),
		perAccount(options.Option{Name: authType, Default: "the first that has credentials", Meaning: "SharedKey, SAS, OAuth or Anonymous, to look nowhere else"}),
		perAccount(options.Option{Name: providerType, Accepts: keys.Accepts(providerType, providers()),
			Meaning: "ClientCredsTokenProvider, WorkloadIdentityTokenProvider, MsiTokenProvider or AzureCliTokenProvider, to look nowhere else"}),
		{Name: accessTier, Default: "the account's", Meaning: "Hot, Cool or Cold, for new files"},
	}, transfers().Options(), options.Table{options.Rest("goosefs.underfs.azure.", "alluxio.underfs.azure.", "fs.azure.")})
}

// forAccount returns the values that hold for one container. As in Hadoop, a name that ends in the account's host overrides the plain one.
func forAccount(v options.Values, account, container string) options.Values {
	own := options.Values{}
	for name, value := range v {
		own[name] = strings.TrimSpace(value)
	}
	for _, name := range slices.Sorted(maps.Keys(v)) {
		ofAccount := func(option string) bool { return strings.HasPrefix(name+".", option+"."+account+".") }
		for _, option := range []string{accountKey, sasToken, authType, providerType, clientID, clientSecret, tokenURL, tenantID, tokenFile} {
			if ofAccount(option) {
				own[option] = own[name]
			}
		}
		if ofAccount(wasbSAS + "." + container) {
			own[sasToken] = own[name]
		}
	}
	return own
}
