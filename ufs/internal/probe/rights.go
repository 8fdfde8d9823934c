package probe

import "goosefs/internal/proof"

// The further rights of a bucket.
const (
	abortUploads = proof.Delete + 1 + iota
	readVersions
	readRules
	tagVersions
)

// Grant implements [proof.Prober].
func (p *prober) Grant(right proof.Right) string {
	names := []string{
		"s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload",
		"s3:GetBucketVersioning, s3:ListBucketVersions and s3:GetObjectVersion", "s3:GetLifecycleConfiguration", "s3:PutObjectVersionTagging and s3:GetObjectVersionTagging",
	}
	switch p.Scheme {
	case "cos", "cosn":
		names = []string{
			"cos:GetBucket", "cos:GetObject and cos:HeadObject", "cos:PutObject and the actions of multipart uploads", "cos:DeleteObject", "cos:AbortMultipartUpload",
			"cos:GetBucketVersioning and cos:GetBucketObjectVersions", "cos:GetBucketLifecycle", "cos:PutObjectTagging and cos:GetObjectTagging",
		}
	case "oss":
		names = []string{
			"oss:ListObjects", "oss:GetObject", "oss:PutObject", "oss:DeleteObject", "oss:AbortMultipartUpload",
			"oss:GetBucketVersioning, oss:ListObjectVersions and oss:GetObjectVersion", "oss:GetBucketLifecycle", "oss:PutObjectVersionTagging and oss:GetObjectVersionTagging",
		}
	case "gs", "gcs":
		names = []string{
			"storage.objects.list", "storage.objects.get", "storage.objects.create and storage.multipartUploads.create", "storage.objects.delete", "storage.multipartUploads.abort",
			"storage.buckets.get", "storage.buckets.get", "storage.objects.update",
		}
	case "az", "abfs", "abfss", "wasb", "wasbs":
		reader, contributor := "the role Storage Blob Data Reader, or a SAS with ", "the role Storage Blob Data Contributor, or a SAS with "
		names = []string{reader + "l", reader + "r", contributor + "cw", contributor + "d", contributor + "w", reader + "rl", reader + "r", contributor + "t"}
	}
	return "grant " + names[right]
}
