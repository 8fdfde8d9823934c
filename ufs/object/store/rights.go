package store

import (
	"cmp"
	"slices"

	"goosefs/ufs"
)

// A refusal tells the user which rights the request needs, in the words of the store's maker.

// Right is what credentials may do in a store.
type Right int

// The rights.
const (
	RightList Right = iota
	RightRead
	RightWrite
	RightDelete
	RightAbortUploads
	RightListUploads
	RightReadVersioning
	RightListVersions
	RightReadVersions
	RightDeleteVersions
	RightReadRules
	RightReadTags
	RightReadVersionTags
	RightWriteTags
	RightDeleteTags
	RightReadACL
	RightReadVersionACL
	RightWriteACL
	count
)

// RightsRequest is a kind of request, by the name that the store's documents and logs use. The zero value is an unknown one.
type RightsRequest struct {
	Name   string
	Needs  []Right
	Tagged []Right // that it needs in addition if its source has tags, which a store shows only to those who may read them
}

// RightNames are what one maker calls the rights.
type RightNames struct {
	each [count]string
	join func(names []string) string
}

// RightsOf returns the names for the scheme of a source.
func RightsOf(scheme string) RightNames {
	switch scheme {
	case "cos", "cosn":
		return RightNames{join: and, each: [count]string{
			"cos:GetBucket", "cos:GetObject and cos:HeadObject", "cos:PutObject and the actions of multipart uploads", "cos:DeleteObject",
			"cos:AbortMultipartUpload", "cos:ListMultipartUploads", "cos:GetBucketVersioning", "cos:GetBucketObjectVersions", "cos:GetObject",
			"cos:DeleteObject", "cos:GetBucketLifecycle", "cos:GetObjectTagging", "cos:GetObjectTagging", "cos:PutObjectTagging", "cos:DeleteObjectTagging",
			"cos:GetObjectACL", "cos:GetObjectACL", "cos:PutObjectACL",
		}}
	case "oss":
		return RightNames{join: and, each: [count]string{
			"oss:ListObjects", "oss:GetObject", "oss:PutObject", "oss:DeleteObject", "oss:AbortMultipartUpload", "oss:ListMultipartUploads",
			"oss:GetBucketVersioning", "oss:ListObjectVersions", "oss:GetObjectVersion", "oss:DeleteObjectVersion", "oss:GetBucketLifecycle",
			"oss:GetObjectTagging", "oss:GetObjectVersionTagging", "oss:PutObjectTagging", "oss:DeleteObjectTagging",
			"oss:GetObjectAcl", "oss:GetObjectVersionAcl", "oss:PutObjectAcl",
		}}
	case "gs", "gcs":
		return RightNames{join: and, each: [count]string{
			"storage.objects.list", "storage.objects.get", "storage.objects.create and storage.multipartUploads.create", "storage.objects.delete",
			"storage.multipartUploads.abort", "storage.multipartUploads.list", "storage.buckets.get", "storage.objects.list", "storage.objects.get",
			"storage.objects.delete", "storage.buckets.get", "storage.objects.get", "storage.objects.get", "storage.objects.update", "storage.objects.update",
			"storage.objects.getIamPolicy", "storage.objects.getIamPolicy", "storage.objects.setIamPolicy",
		}}
	case "az", "abfs", "abfss", "wasb", "wasbs":
		return RightNames{join: roleOrSAS, each: [count]string{"l", "r", "cw", "d", "w", "l", "l", "l", "r", "x", "r", "t", "t", "t", "t"}}
	case "hf":
		return RightNames{join: and, each: [count]string{RightList: "the token read access", RightRead: "the token read access", RightWrite: "the token write access"}}
	}
	return RightNames{join: and, each: [count]string{
		"s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload", "s3:ListBucketMultipartUploads",
		"s3:GetBucketVersioning", "s3:ListBucketVersions", "s3:GetObjectVersion", "s3:DeleteObjectVersion", "s3:GetLifecycleConfiguration",
		"s3:GetObjectTagging", "s3:GetObjectVersionTagging", "s3:PutObjectTagging", "s3:DeleteObjectTagging",
		"s3:GetObjectAcl", "s3:GetObjectVersionAcl", "s3:PutObjectAcl",
	}}
}

// Grant says how to give credentials some rights. One that the maker does not name is part of the right to write.
func (n RightNames) Grant(rights ...Right) string { return "grant " + n.list(rights) }

func (n RightNames) list(rights []Right) string {
	var names []string
	for _, right := range rights {
		if name := cmp.Or(n.each[right], n.each[RightWrite]); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return n.join(names)
}

// Advice says what to do about the refusal of a request.
func (n RightNames) Advice(r RightsRequest) ufs.Advice {
	advice := ufs.Advice{Request: r.Name, Grant: n.Grant(r.Needs...)}
	if len(r.Tagged) > 0 {
		advice.Grant += ", and for objects with tags " + n.list(r.Tagged)
	}
	return advice
}

func and(names []string) (text string) {
	for i, name := range names {
		switch {
		case i == 0:
		case i == len(names)-1:
			text += " and "
		default:
			text += ", "
		}
		text += name
	}
	return text
}

// roleOrSAS names the least of Azure's roles that covers the permissions of a SAS.
func roleOrSAS(permissions []string) string {
	role, letters := "Reader", ""
	for _, p := range permissions {
		if letters += p; p != "l" && p != "r" {
			role = "Contributor"
		}
	}
	if slices.Contains(permissions, "t") {
		role = "Owner"
	}
	return "the role Storage Blob Data " + role + ", or a SAS with " + letters
}
