package master

import "testing"

func TestWhetherAMasterEnforcesPermissions(t *testing.T) {
	for name, c := range map[string]struct {
		facts    permissionFacts
		enforced bool
		records  string
	}{
		"new, with a token":           {permissionFacts{tls: true, token: true, fresh: true}, true, "true"},
		"new, and turned off":         {permissionFacts{configured: "false", tls: true, token: true, fresh: true}, false, ""},
		"new, without TLS":            {permissionFacts{fresh: true}, false, ""},
		"no namespace yet, no token":  {permissionFacts{tls: true, fresh: true}, true, ""},
		"existing":                    {permissionFacts{tls: true, token: true}, false, ""},
		"existing, and turned on":     {permissionFacts{configured: "true", tls: true, token: true}, true, "true"},
		"turned on, without a token":  {permissionFacts{configured: "true"}, true, ""},
		"added after the token's end": {permissionFacts{recorded: "true", tls: true}, true, ""},
		"turned off there":            {permissionFacts{configured: "false", recorded: "true", tls: true}, false, "false"},
		"added after that":            {permissionFacts{recorded: "false", tls: true, token: true}, false, ""},
	} {
		if enforced, records := c.facts.enforced(), c.facts.toRecord(); enforced != c.enforced || records != c.records {
			t.Errorf("%s: enforces %v, and records %q", name, enforced, records)
		}
	}
}
