package azure

import (
	"cmp"
	"errors"
	"strings"
)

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
