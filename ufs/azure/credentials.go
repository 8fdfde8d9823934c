package azure

import (
	"cmp"
	"errors"
	"log/slog"
	"net/url"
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
