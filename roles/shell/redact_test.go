package shell

import (
	"strings"
	"testing"

	"goosefs/internal/conf"
)

// No text has a canary in it afterwards, whatever it is written like; the rest stays.
func TestFile(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"goosefs-site.properties", "a.port=1\nfs.cosn.userinfo.secretKey = canary one \\\n  canary\nb=2\n", "a.port=1\nfs.cosn.userinfo.secretKey=******\nb=2\n"},
		{"goosefs-site.properties", "# aws.secretKey=canary\ngoosefs.master.mount.table.root.ufs=https://me:canary@host/a\n",
			"# aws.secretKey=******\ngoosefs.master.mount.table.root.ufs=https://me:******@host/a\n"},
		{"worker.env", `GOOSEFS_WORKER_JAVA_OPTS="-Daws.secretKey=canary -Dgoosefs.logs.level=debug"`, `GOOSEFS_WORKER_JAVA_OPTS="-Daws.secretKey=****** -Dgoosefs.logs.level=debug"`},
		{"core-site.xml", "<property><name>fs.cosn.userinfo.secretKey</name>\n<value>canary</value></property>", "<property><name>fs.cosn.userinfo.secretKey</name>\n<value>******</value></property>"},
		{"core-site.xml", "<property><value><![CDATA[canary<x]]></value><final>true</final><name> fs.s3a.secret.key </name></property>",
			"<property><value>******</value><final>true</final><name> fs.s3a.secret.key </name></property>"},
		{"core-site.xml", "<property><name>fs.cosn.bucket.region</name><value>ap-x</value></property><password>canary</password>",
			"<property><name>fs.cosn.bucket.region</name><value>ap-x</value></property><password>******</password>"},
		{"dataset.yaml", "kind: Dataset\nspec:\n  mounts:\n    # the key was canary-1: aws.secretKey=canary\n    - mountPoint: https://me:canary@host/a\n      options:\n        aws.secretKey: 'canary it is'\n        region: x\n" +
			"      encryptOptions:\n        - name: aws.secretKey\n          valueFrom:\n            secretKeyRef:\n              name: keys\n              key: b\n",
			"kind: Dataset\nspec:\n  mounts:\n    # the key was ******: aws.secretKey=******\n    - mountPoint: https://me:******@host/a\n      options:\n        aws.secretKey: '******'\n        region: x\n" +
				"      encryptOptions:\n        - name: aws.secretKey\n          valueFrom:\n            secretKeyRef:\n              name: keys\n              key: b\n"},
		{"secret.yaml", "kind: Secret\nmetadata:\n  name: keys\nstringData:\n  a: canary\n  b: |\n    canary\n    canary\n---\nenv:\n  - name: AWS_SECRET_ACCESS_KEY\n    value: canary\n",
			"kind: Secret\nmetadata:\n  name: keys\nstringData:\n  a: '******'\n  b: '******'\n---\nenv:\n  - name: AWS_SECRET_ACCESS_KEY\n    value: '******'\n"},
		{"broken.yaml", "a: canary\n\tb: [", "# left out: "},
		{"dataset.json", `{"secretKey": "canary", "n": 1}`, `{"secretKey": "******", "n": 1}` + "\n"},
		{"keys/aws.secretKey", "canary", "******\n"},
		{"worker.log", `msg="a {\"secretKey\":\"canary\", \"n\":1}" token='canary b' url="https://host/p?x-token=canary&b=1"`, `msg="a {\"secretKey\":\"******\", \"n\":1}" token='******' url="https://host/p?x-token=******"`},
		{"worker.log", "Authorization: Bearer canarycanary\n", "Authorization: Bearer ******\n"},
		{"tls.txt", "a\n-----BEGIN RSA PRIVATE KEY-----\ncanary\n-----END RSA PRIVATE KEY-----\nb", "a\n******\nb"},
		{"notes", "a note: a=b, c://d/e@f", "a note: a=b, c://d/e@f"},
	} {
		r := newRedactor(conf.IsSecret)
		r.Learn("canary-1")
		got := r.File(c.name, c.text)
		if strings.Contains(got, "canary") || got != c.want && !(c.name == "broken.yaml" && strings.HasPrefix(got, c.want)) {
			t.Errorf("%s:\n%s\nis\n%s\nwant\n%s", c.name, c.text, got, c.want)
		}
	}
}

// A value that one file calls secret is hidden in others, too.
func TestLearned(t *testing.T) {
	r := newRedactor(conf.IsSecret)
	r.File("a.properties", "aws.secretKey=canary/with+signs\n")
	r.File("b.yaml", "kind: Secret\ndata:\n  x: b3RoZXItY2FuYXJ5\n") // other-canary
	r.File("c.xml", "<property><name>aws.secretKey</name><value>third-canary</value></property>")
	r.Text("the token: connection refused -Daws.secretKey=fourth-canary")
	const text = "connection signed with canary/with+signs, ?k=canary%2Fwith%2Bsigns, Y2FuYXJ5L3dpdGgrc2lnbnM=, other-canary, third-canary and fourth-canary"
	if got := r.Text(text); got != "connection signed with ******, ?k=******, ******, ******, ****** and ******" {
		t.Error(got)
	}
}
