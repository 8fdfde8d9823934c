package azure

import (
	"net"
	"net/url"
	"path"
	"strings"
)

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
