package azure

import (
	"strings"
	"testing"
)

func TestInstead(t *testing.T) {
	const account = " with AZURE_STORAGE_ACCOUNT_NAME=team "
	for _, c := range []struct{ url, want string }{
		{"https://team.blob.core.windows.net/box?sr=c", "az://box" + account + "AZURE_STORAGE_SAS_TOKEN"},
		{"https://team.dfs.core.windows.net/box/a%20b?sr=d&sdd=1", "az://box/a%20b" + account + "AZURE_STORAGE_SAS_TOKEN"},
		{"https://team.blob.core.windows.net/?ss=b&srt=sco", "az://CONTAINER" + account},
		{"https://team.blob.core.chinacloudapi.cn/box/d/?sr=c", "az://box/d" + account + "AZURE_STORAGE_SERVICE_ENDPOINT=https://team.blob.core.chinacloudapi.cn "},
		{"http://127.0.0.1:10000/team/box?sr=c", "az://box" + account + "AZURE_STORAGE_SERVICE_ENDPOINT=http://127.0.0.1:10000/team "},
		{"https://team.blob.core.windows.net/box/file-or-folder?sr=c", "az://box/file-or-folder"},
		{"https://team.blob.core.windows.net/box/file?sr=b", "mount az://box"},
		{"https://example.org/box?sr=c", ""},
	} {
		got := Instead(c.url + "&sv=2024-11-04&sig=CANARY")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") || strings.Contains(got, "CANARY") {
			t.Errorf("%s: %q", c.url, got)
		}
	}
}
