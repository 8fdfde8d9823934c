package cosn

import (
	"cmp"
	"errors"
	"log/slog"
	"os"
	"strings"

	"goosefs/ufs/object"
	"goosefs/ufs/object/keys"
	"goosefs/ufs/options"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// A source is a place where a secret may be. They are in the usual order.
type source int

const (
	fromOptions source = iota
	fromFile
	fromURL // that the mount names
	fromEnvironment
	fromPod      // TKE's web identity
	fromInstance // CVM's metadata service
	fromNowhere  // requests are not signed
)

// classes are the sources that Hadoop's provider classes stand for.
func classes() map[string][]source {
	given := []source{fromOptions, fromFile}
	return map[string][]source{
		"Simple": given, "Session": given, "SessionToken": given, "EnvironmentVariable": {fromEnvironment},
		"OIDCRoleArn": {fromPod}, "CVMInstance": {fromURL, fromInstance}, "CAMCVMInstance": {fromURL, fromInstance}, "Anonymous": {fromNowhere},
	}
}

// mayAskInstance says whether a mount gets the instance's role unasked: only on Tencent's machines, and only for Tencent's endpoints.
func mayAskInstance(cloud keys.Cloud, endpoint string) bool {
	return cloud == keys.Tencent && (strings.HasSuffix(endpoint, ".myqcloud.com") || strings.HasSuffix(endpoint, ".tencentcos.cn"))
}

// credentialsOf finds the first source of a secret that is set up. cvm says that the mount may ask the metadata service at its usual address.
// It does not connect.
func credentialsOf(v options.Values, cvm bool, log *slog.Logger) (*credentials.Credentials, error) {
	order, err := keys.Classes(provider, v[provider], classes())
	if err != nil {
		return nil, err
	}
	if len(order) == 0 {
		order = []source{fromOptions, fromFile, fromURL, fromEnvironment, fromPod, fromInstance}
	}
	switch {
	case (v[secretID] == "") != (v[secretKey] == ""):
		return nil, errors.New("options " + secretID + " and " + secretKey + " go together: one is missing")
	case v[sessionToken] != "" && v[secretID] == "":
		return nil, errors.New("option " + sessionToken + ": set " + secretID + " and " + secretKey + ", too")
	}
	ofEnv := environment()
	for _, s := range order {
		switch {
		case s == fromOptions && v[secretID] != "":
			return credentials.NewStaticV4(v[secretID], v[secretKey], v[sessionToken]), nil
		case s == fromFile && v[keyFile] != "":
			return object.FromFile(v[keyFile], "", object.Keys{ID: "secretId", Secret: "secretKey", Token: "sessionToken"}, log)
		case s == fromURL && v[keyEndpoint] != "":
			_, allow, err := keys.ParseURL(keyEndpoint, v[keyEndpoint])
			if err != nil {
				return nil, err
			}
			return keys.Renewed(instanceRole(v[keyEndpoint], allow...), log), nil
		case s == fromEnvironment && ofEnv != nil:
			return ofEnv, nil
		case s == fromPod && os.Getenv("TKE_WEB_IDENTITY_TOKEN_FILE") != "":
			return keys.Renewed(podRole(cmp.Or(os.Getenv("TKE_REGION"), v[region])), log), nil
		case s == fromInstance && cvm:
			return keys.Renewed(instanceRole(metadataRoles, metadataNetwork()), log), nil
		case s == fromNowhere:
			return nil, nil
		}
	}
	text := "no secret: set " + secretID + " and " + secretKey + ", or " + keyFile + ", or give the pod or the instance a role"
	if v[provider] != "" {
		text += "; " + provider + " narrows the search"
	}
	return nil, errors.New(text)
}

// environment is the secret in the variables of COS's tools, of Hadoop or of Tencent's SDKs; nil if there is none.
func environment() *credentials.Credentials {
	for _, prefix := range []string{"COS_", "COSN_", "TENCENTCLOUD_"} {
		if id, key := os.Getenv(prefix+"SECRET_ID"), os.Getenv(prefix+"SECRET_KEY"); id != "" && key != "" {
			return credentials.NewStaticV4(id, key, os.Getenv(prefix+"SESSION_TOKEN"))
		}
	}
	return nil
}
