package s3

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"goosefs/ufs"
)

func TestQueueRegion(t *testing.T) {
	for host, want := range map[string]string{
		"sqs.eu-west-1.amazonaws.com": "eu-west-1", "sqs.cn-north-1.amazonaws.com.cn": "cn-north-1", "eu-west-1.queue.amazonaws.com": "eu-west-1",
		"vpce-1.sqs.us-east-2.vpce.amazonaws.com": "us-east-2", "sqs.example.org": "", "localhost": "",
	} {
		if got := queueRegion(host); got != want {
			t.Errorf("%s: %q, want %q", host, got, want)
		}
	}
}

func TestQueueRequests(t *testing.T) {
	answers := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var asked struct{ QueueURL string }
		json.NewDecoder(r.Body).Decode(&asked)
		signed := r.Header.Get("Authorization")
		if !strings.HasSuffix(asked.QueueURL, "/1/q") || !strings.Contains(signed, "Credential=id/") || !strings.Contains(signed, "/here/sqs/aws4_request") {
			t.Errorf("%s for %q, signed %q", r.Header.Get("X-Amz-Target"), asked.QueueURL, signed)
		}
		answer := <-answers
		if strings.Contains(answer, "__type") {
			w.WriteHeader(http.StatusBadRequest)
		}
		io.WriteString(w, answer)
	}))
	defer server.Close()
	options := map[string]string{endpoint: server.URL, region: "here", accessKey: "id", secretKey: "secret", QueueOption: "q"}
	if _, err := New("s3://bucket", options, nil); err == nil || !strings.Contains(err.Error(), "want the URL of a queue") {
		t.Errorf("a mount with a queue's name: %v", err)
	}
	options[QueueOption] = server.URL + "/1/q"
	q, err := OpenQueue("s3://bucket", options, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	for answer, want := range map[string]string{
		`{"Messages":[{"Body":"b","ReceiptHandle":"r"}]}`: "[{b r}] <nil>",
		`{}`: "[] <nil>",
		`{"__type":"com.amazonaws.sqs#QueueDoesNotExist"}`: "400 Bad Request com.amazonaws.sqs#QueueDoesNotExist",
		`<html>`: "invalid character",
	} {
		answers <- answer
		if got := fmt.Sprint(q.Receive(t.Context())); !strings.Contains(got, want) {
			t.Errorf("%s: %s", answer, got)
		}
	}
	answers <- `{"Failed":[{"Id":"0","Code":"ReceiptHandleIsInvalid"}]}`
	if err := q.Delete(t.Context(), []ufs.EventMessage{{Receipt: "r"}}); err == nil || !strings.Contains(err.Error(), "ReceiptHandleIsInvalid") {
		t.Errorf("a failed removal: %v", err)
	}
}
