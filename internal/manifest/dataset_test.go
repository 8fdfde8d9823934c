package manifest

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
)

// What Encode writes is read as what it was, but that all secrets come from a Secret.
func TestEncode(t *testing.T) {
	docs, _, err := Parse("x", strings.NewReader(`
apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {name: a, namespace: team}
spec:
  mounts:
    - {mountPoint: "s3://b/", path: /x/y, readOnly: true, options: {k: "true", aws.secretKey: "it's: #1"}}
    - mountPoint: "http://x/"
      name: "12"
      shared: true
      encryptOptions:
        - {name: token, valueFrom: {secretKeyRef: {name: keys, key: t}}}
---
apiVersion: v1
kind: Secret
metadata: {name: keys, namespace: team}
stringData: {t: "007"}
`))
	if err != nil {
		t.Fatal(err)
	}
	want, _, _, err := Bind(docs, "")
	if err != nil {
		t.Fatal(err)
	}
	text, err := want.Encode()
	if err != nil {
		t.Fatal(err)
	}
	docs, warnings, err := Parse("y", bytes.NewReader(text))
	if err != nil || len(warnings) > 0 {
		t.Fatalf("%v, %v in\n%s", err, warnings, text)
	}
	got, _, _, err := Bind(docs, "")
	if err != nil {
		t.Fatal(err)
	}
	want.Mounts[0].Secrets = []string{"aws.secretKey"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v\n%s", got, want, text)
	}
	if dataset, _, _ := strings.Cut(string(text), "\n---\n"); strings.Contains(dataset, "it's") || strings.Contains(dataset, "007") {
		t.Errorf("a secret in the Dataset:\n%s", dataset)
	}
}
