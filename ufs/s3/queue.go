package s3

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// QueueOption names the SQS queue that gets the notifications of a mount's bucket.
const QueueOption = "goosefs.underfs.s3.events.queue"

const (
	pollSeconds   = 20 // the longest that SQS waits for a message
	hiddenSeconds = 10 // after which a message that a failed leader has received comes again
	queueTimeout  = (pollSeconds + 10) * time.Second
	mostAnswer    = 32 << 20
)

// queue speaks the two calls of SQS that a consumer needs, in its JSON protocol.
type queue struct {
	url, endpoint, region string
	keys                  *credentials.Credentials // nil: requests are not signed
	transport             *http.Transport
}

// OpenQueue opens the queue that [QueueOption] names, with the keys of the mount. It does not connect.
func OpenQueue(uri string, given map[string]string, log *slog.Logger) (ufs.EventQueue, error) {
	opt, err := configure(uri, given, log)
	if err != nil {
		return nil, err
	}
	at, err := parseQueue(given[QueueOption])
	if err != nil {
		return nil, err
	}
	dialer := &net.Dialer{Timeout: 5 * time.Second, Control: link.AddressRule{Configured: true}.Control}
	return &queue{
		url: at.String(), endpoint: at.Scheme + "://" + at.Host + "/", region: cmp.Or(queueRegion(at.Hostname()), opt.Region, defaultRegion),
		keys: opt.Credentials,
		transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, DialContext: dialer.DialContext, TLSClientConfig: &tls.Config{RootCAs: opt.Authorities},
			MaxIdleConnsPerHost: 8, IdleConnTimeout: time.Minute,
		},
	}, nil
}

func parseQueue(text string) (*url.URL, error) {
	at, err := url.Parse(strings.TrimSpace(text))
	if err != nil || at.Scheme != "http" && at.Scheme != "https" || at.Host == "" || at.User != nil || strings.Trim(at.Path, "/") == "" {
		return nil, errorf(QueueOption, "want the URL of a queue, such as https://sqs.us-east-1.amazonaws.com/123456789012/name")
	}
	return at, nil
}

// queueRegion returns the region in the name of one of Amazon's hosts; "" for other hosts.
func queueRegion(host string) string {
	labels := strings.Split(host, ".")
	if !strings.Contains(host, ".amazonaws.") && !strings.HasSuffix(host, ".api.aws") {
		return ""
	}
	for i, label := range labels[:len(labels)-1] {
		switch {
		case label == "sqs" || label == "sqs-fips":
			return labels[i+1]
		case label == "queue" && i > 0:
			return labels[i-1]
		}
	}
	return ""
}

// Receive implements [ufs.EventQueue].
func (q *queue) Receive(ctx context.Context) (messages []ufs.EventMessage, err error) {
	var answer struct {
		Messages []struct{ Body, ReceiptHandle string }
	}
	err = q.call(ctx, "ReceiveMessage", map[string]any{"MaxNumberOfMessages": 10, "WaitTimeSeconds": pollSeconds, "VisibilityTimeout": hiddenSeconds}, &answer)
	for _, m := range answer.Messages {
		messages = append(messages, ufs.EventMessage{Body: m.Body, Receipt: m.ReceiptHandle})
	}
	return messages, err
}

// Delete implements [ufs.EventQueue].
func (q *queue) Delete(ctx context.Context, messages []ufs.EventMessage) error {
	var entries []map[string]string
	for i, m := range messages {
		entries = append(entries, map[string]string{"Id": strconv.Itoa(i), "ReceiptHandle": m.Receipt})
	}
	var answer struct{ Failed []struct{ Code string } }
	err := q.call(ctx, "DeleteMessageBatch", map[string]any{"Entries": entries}, &answer)
	if err == nil && len(answer.Failed) > 0 {
		err = fmt.Errorf("%s: %d messages were not deleted: %s", q.url, len(answer.Failed), answer.Failed[0].Code)
	}
	return err
}

// Close implements [ufs.EventQueue].
func (q *queue) Close() { q.transport.CloseIdleConnections() }

func (q *queue) call(ctx context.Context, action string, fields map[string]any, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	fields["QueueUrl"] = q.url
	r, err := q.request(ctx, action, fields)
	if err == nil {
		err = q.send(r, answer)
	}
	if err != nil {
		return fmt.Errorf("sqs:%s on %s: %w", action, q.url, err)
	}
	return nil
}

func (q *queue) request(ctx context.Context, action string, fields map[string]any) (*http.Request, error) {
	body, err := json.Marshal(fields)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, q.endpoint, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/x-amz-json-1.0")
	r.Header.Set("X-Amz-Target", "AmazonSQS."+action)
	if q.keys == nil {
		return r, nil
	}
	keys, err := q.keys.GetWithContext(&credentials.CredContext{Client: &http.Client{Transport: q.transport}, Context: ctx})
	if err != nil || keys.AccessKeyID == "" {
		return r, err
	}
	sum := sha256.Sum256(body)
	signing := aws.Credentials{AccessKeyID: keys.AccessKeyID, SecretAccessKey: keys.SecretAccessKey, SessionToken: keys.SessionToken}
	return r, v4.NewSigner().SignHTTP(ctx, signing, r, hex.EncodeToString(sum[:]), "sqs", q.region, time.Now())
}

// send follows no redirect.
func (q *queue) send(r *http.Request, answer any) error {
	response, err := q.transport.RoundTrip(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, mostAnswer))
	if err != nil {
		return err
	}
	if response.StatusCode == http.StatusOK {
		return json.Unmarshal(body, answer)
	}
	var refusal struct {
		Type string `json:"__type"` // the message may repeat the request, with its session token
	}
	_ = json.Unmarshal(body, &refusal) // without it the status has to do
	return errors.New(strings.TrimSpace(response.Status + " " + refusal.Type))
}
