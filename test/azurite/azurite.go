// Package azurite starts Microsoft's emulator of Azure Blob Storage for tests, and gives them Microsoft's own client for it.
package azurite

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"goosefs/internal/host"
	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/ufstest"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/sas"
)

// Account is the name of a server's account.
const Account = "team"

// Server is a running emulator.
type Server struct {
	Address    string // host:port, on loopback
	Key        string // of the account
	containers atomic.Int64
}

// Start starts a server that ends with the test.
func Start(t testing.TB) *Server {
	t.Helper()
	need.Installed(t, "node")
	top, err := os.Getwd()
	must(t, err)
	for _, missing := os.Stat(filepath.Join(top, "go.mod")); missing != nil && top != "/"; _, missing = os.Stat(filepath.Join(top, "go.mod")) {
		top = filepath.Dir(top)
	}
	script := filepath.Join(top, "bin/azurite/node_modules/.bin/azurite-blob")
	if _, err = os.Stat(script); err != nil {
		program.Need(t, fmt.Errorf("no Azurite: run test/tools/prepare: %w", err))
	}
	s := &Server{Address: host.ReservedAddress(t), Key: base64.StdEncoding.EncodeToString([]byte("the key of the team"))}
	host, port, _ := strings.Cut(s.Address, ":")
	cmd := exec.Command("node", script, "--blobHost", host, "--blobPort", port, "--silent", "--disableTelemetry", "--skipApiVersionCheck", "--inMemoryPersistence")
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "AZURITE_ACCOUNTS="+Account+":"+s.Key)
	server, err := program.Launch("Azurite", cmd)
	must(t, err)
	t.Cleanup(server.Kill)
	server.Await(t, "successfully listens")
	return s
}

// Endpoint is the URL of the account's blob service.
func (s *Server) Endpoint() string { return "http://" + s.Address + "/" + Account }

// ConnectionString names the account, its key and its endpoint.
func (s *Server) ConnectionString() string {
	return "DefaultEndpointsProtocol=http;AccountName=" + Account + ";AccountKey=" + s.Key + ";BlobEndpoint=" + s.Endpoint() + ";"
}

// Container is a container as its owner sees it.
type Container struct {
	*container.Client
	Name string
}

// Container makes a new container.
func (s *Server) Container(t testing.TB) Container {
	t.Helper()
	name := fmt.Sprint("container-", s.containers.Add(1))
	client, err := container.NewClientFromConnectionString(s.ConnectionString(), name, nil)
	must(t, err)
	_, err = client.Create(t.Context(), nil)
	must(t, err)
	return Container{client, name}
}

// SAS returns a shared access signature for the container.
func (c Container) SAS(t testing.TB, rights sas.ContainerPermissions) string {
	t.Helper()
	at, err := c.GetSASURL(rights, time.Now().Add(time.Hour), nil)
	must(t, err)
	_, query, _ := strings.Cut(at, "?")
	return query
}

// Put writes a blob. Each of flags becomes metadata with the value true.
func (c Container) Put(t testing.TB, name string, data []byte, flags ...string) {
	t.Helper()
	metadata := map[string]*string{}
	for _, flag := range flags {
		metadata[flag] = new("true")
	}
	_, err := c.NewBlockBlobClient(name).UploadBuffer(t.Context(), data, &blockblob.UploadBufferOptions{Metadata: metadata})
	must(t, err)
}

// Get reads a blob.
func (c Container) Get(t testing.TB, name string) []byte {
	t.Helper()
	download, err := c.NewBlobClient(name).DownloadStream(t.Context(), nil)
	must(t, err)
	defer download.Body.Close()
	data, err := io.ReadAll(download.Body)
	must(t, err)
	return data
}

// Blobs returns the blobs with a prefix, by name.
func (c Container) Blobs(t testing.TB, prefix string) map[string]*container.BlobItem {
	t.Helper()
	all := map[string]*container.BlobItem{}
	for pages := c.NewListBlobsFlatPager(&container.ListBlobsFlatOptions{Prefix: &prefix, Include: container.ListBlobsInclude{Metadata: true}}); pages.More(); {
		page, err := pages.NextPage(context.WithoutCancel(t.Context()))
		must(t, err)
		for _, item := range page.Segment.BlobItems {
			all[*item.Name] = item
		}
	}
	return all
}

// Hands are what the owner does behind a mount's back. prefix begins all names.
func (c Container) Hands(prefix string) ufstest.Fixture {
	return ufstest.Fixture{
		Modeless: true, Blocks: true,
		Hidden: func(name string) bool { return strings.Contains(name, `\`) || strings.HasSuffix(name, ".") },
		Put:    func(t testing.TB, name string, data []byte) { t.Helper(); c.Put(t, prefix+name, data) },
		Mkdir:  func(t testing.TB, name string) { t.Helper(); c.Put(t, prefix+name, nil, "hdi_isfolder") },
		Remove: func(t testing.TB, name string) {
			t.Helper()
			for blob := range c.Blobs(t, prefix+name) {
				if strings.HasPrefix(blob+"/", prefix+name+"/") {
					_, err := c.NewBlobClient(blob).Delete(context.WithoutCancel(t.Context()), nil)
					must(t, err)
				}
			}
		},
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
