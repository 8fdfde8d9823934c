package azure

import (
	"maps"
	"slices"
	"strings"

	"goosefs/ufs/object/keys"
	"goosefs/ufs/options"
)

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
