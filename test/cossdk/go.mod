// The COS test server is held to what Tencent's own client asks of it. The client stays out of goosefs.
module goosefs/test/cossdk

go 1.27.0

require (
	github.com/tencentyun/cos-go-sdk-v5 v0.7.78
	goosefs v0.0.0
)

require (
	github.com/clbanning/mxj v1.8.4 // indirect
	github.com/google/go-querystring v1.0.0 // indirect
	github.com/minio/minio-go/v7 v7.4.1 // indirect
	github.com/mitchellh/mapstructure v1.5.0 // indirect
	github.com/mozillazg/go-httpheader v0.2.1 // indirect
)

replace goosefs => ../..
