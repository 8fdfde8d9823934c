package azure

import (
	"cmp"
	"errors"
	"log/slog"
	"net"
	"net/url"
	"path"
	"strings"

	"goosefs/ufs/object/azstore"
	"goosefs/ufs/options"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
)

const remedy = "run az login, or set AZURE_STORAGE_CONNECTION_STRING, or the option " + accountKey + " or " + sasToken +
	"; the SAS and identities of the process go only to Azure's own endpoints"

// authorize gives a container its credentials. Options come before the environment, and within each a key comes before a SAS, and that
// before an identity. Without any, requests are anonymous.
func authorize(config *azstore.Config, a account, v options.Values, h host, log *slog.Logger) (err error) {
	key, sas := cmp.Or(v[accountKey], a.given.key), cmp.Or(v[sasToken], a.given.sas)
	if !a.trusted {
		a.ambient.sas = ""
	}
	how := strings.ToLower(v[authType])
	if how == "" {
		if key+sas == "" && v[providerType]+v[clientID]+v[clientSecret]+v[tokenFile] == "" {
			key, sas = a.ambient.key, a.ambient.sas
		}
		if key != "" {
			how = "sharedkey"
		} else if sas != "" {
			how = "sas"
		}
	}
	switch how {
	case "sharedkey":
		if key = cmp.Or(key, a.ambient.key); key == "" {
			return errors.New("option " + authType + ": there is no key; set " + accountKey)
		}
		if config.Key, err = container.NewSharedKeyCredential(a.name, key); err != nil {
			return errors.New("the key of the account is not in base64")
		}
	case "sas":
		config.SAS, err = parseSAS(cmp.Or(sas, a.ambient.sas))
	case "", "oauth":
		config.Tokens, err = tokensOf(a, v, h, how != "", log)
	case "anonymous":
	default:
		err = errors.New("option " + authType + ": none of SharedKey, SAS, OAuth, Anonymous")
	}
	return err
}

// parseSAS reads a SAS, also with a question mark or a whole URL before it. A plus is itself, as in the base64 of a signature that was
// copied unescaped.
func parseSAS(text string) (url.Values, error) {
	query := strings.Trim(text[strings.IndexByte(text, '?')+1:], `"'`)
	values, err := url.ParseQuery(strings.ReplaceAll(query, "+", "%2B"))
	if err != nil || values.Get("sig") == "" {
		return nil, errors.New("want a SAS in " + sasToken + " or AZURE_STORAGE_SAS_TOKEN, such as sv=…&sig=…; quote it, since it has ampersands")
	}
	return values, nil
}

// The account of Azurite, with the key that Microsoft publishes.
const (
	emulatorAccount = "devstoreaccount1"
	emulatorKey     = "Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw=="
)

// connection is what a connection string says, or the variables that stand for its parts. Each part may be empty.
type connection struct{ account, service, key, sas string }

// parseConnection reads a connection string. Its errors show nothing of it.
func parseConnection(text string) (connection, error) {
	fields := map[string]string{}
	for field := range strings.SplitSeq(strings.Trim(text, "\"' \t\r\n\ufeff"), ";") {
		name, value, ok := strings.Cut(strings.TrimSpace(field), "=")
		if !ok && name != "" {
			return connection{}, errors.New("want a connection string, such as AccountName=…;AccountKey=…")
		}
		if ok {
			fields[strings.ToLower(strings.TrimSpace(name))] = strings.TrimSpace(value)
		}
	}
	if strings.EqualFold(fields["usedevelopmentstorage"], "true") {
		return connection{account: emulatorAccount, service: "http://127.0.0.1:10000/" + emulatorAccount, key: emulatorKey}, nil
	}
	c := connection{account: strings.ToLower(fields["accountname"]), service: fields["blobendpoint"], key: fields["accountkey"], sas: fields["sharedaccesssignature"]}
	if c.service == "" && c.account != "" {
		c.service = cmp.Or(strings.ToLower(fields["defaultendpointsprotocol"]), "https") + "://" + c.account + ".blob." + cmp.Or(fields["endpointsuffix"], "core.windows.net")
	}
	if len(fields) > 0 && c.service == "" {
		return connection{}, errors.New("the connection string has neither AccountName nor BlobEndpoint; quote it, since it has semicolons")
	}
	c.account = cmp.Or(c.account, accountAt(c.service))
	return c, nil
}

// forAccount returns nothing if c is for another account.
func (c connection) forAccount(name string) connection {
	if cmp.Or(c.account, accountAt(c.service), name) != name {
		return connection{}
	}
	return c
}

// or fills in what c lacks from other. The secrets count as one.
func (c connection) or(other connection) connection {
	if c.service = cmp.Or(c.service, other.service); c.key == "" && c.sas == "" {
		c.key, c.sas = other.key, other.sas
	}
	return c
}

// Instead returns how to mount what a URL with a SAS names, as Azure's portal shows it; "" for any other URL. The text has no part of the SAS.
func Instead(uri string) string {
	u, err := url.Parse(uri)
	if err != nil {
		return ""
	}
	sas := u.Query()
	if !sas.Has("sig") || !sas.Has("sv") || !sas.Has("sr") && !sas.Has("srt") {
		return ""
	}
	account, service, _ := strings.Cut(u.Hostname(), ".")
	name, at := strings.TrimPrefix(u.EscapedPath(), "/"), u.Scheme+"://"+strings.Replace(u.Host, ".dfs.", ".blob.", 1)
	switch {
	case net.ParseIP(u.Hostname()) != nil || service == "": // an emulator has the account in the path
		account, name, _ = strings.Cut(name, "/")
		at += "/" + account
	case !strings.HasPrefix(service, "blob.") && !strings.HasPrefix(service, "dfs."):
		return ""
	}
	if name = strings.TrimRight(name, "/"); name == "" {
		name = "CONTAINER"
	} else if strings.HasPrefix(sas.Get("sr"), "b") {
		return "the SAS is for one blob, and cannot list. Make one for the container, and mount az://" + path.Dir(name)
	}
	variables := "AZURE_STORAGE_ACCOUNT_NAME=" + account
	if at != "https://"+account+".blob.core.windows.net" {
		variables += " AZURE_STORAGE_SERVICE_ENDPOINT=" + at
	}
	return "a SAS URL of Azure is no web directory. Mount az://" + path.Clean(name) + " with " + variables +
		" AZURE_STORAGE_SAS_TOKEN='what follows the ?', or with the options " + accountName + " and " + sasToken
}
