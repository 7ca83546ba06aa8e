package clients_test

import (
	"net/http"
	"path/filepath"
	"testing"
)

// throughProxy leaves the endpoint as it is, because the signature covers host and path.
const throughProxy = `export AWS_ENDPOINT_URL="$SERVICE" HTTPS_PROXY="http://$FORGEYARD_ADDR_HTTPS_PROXY" AWS_CA_BUNDLE="$SIDECAR_CA"`

func TestClientsOfS3WorkAndAreFenced(t *testing.T) { tryAll(t, s3Clients()) }

func s3Clients() []client {
	minio := server{program: program{"MinIO", []string{"minio"}, "minio --version"}, profile: "s3", signed: true, start: startMinIO}
	return []client{{
		program: program{"aws", []string{"aws"}, "aws --version"}, server: minio, way: intercept, connect: throughProxy,
		prepare: "mkdir site; echo first >site/index.html; echo second >'site/day=1%3A2 b.txt'; head -c 9000000 /dev/urandom >large",
		commands: []command{
			{kind: fenced, name: "s3 mb", script: "aws s3 mb s3://plans", prints: "make_bucket"},
			{kind: fenced, name: "s3 sync", script: "aws s3 sync site s3://plans/site", prints: "day=1%3A2 b.txt"},
			{kind: fenced, name: "s3 cp (in parts)", script: "aws s3 cp large s3://plans/large", prints: "upload:"},
			{kind: fenced, name: "s3 mv", script: "aws s3 mv s3://plans/large s3://plans/moved", prints: "move:"},
			{kind: unfenced, name: "s3 cp (download)", script: "aws s3 cp s3://plans/moved back; cmp large back"},
			{kind: fenced, name: "s3api put-object --if-none-match", script: "aws s3api put-object --bucket plans --key lock --if-none-match '*'", prints: "ETag"},
			{kind: fenced, name: "s3api delete-objects", script: "aws s3api delete-objects --bucket plans --delete 'Objects=[{Key=lock},{Key=moved}]'", prints: "Deleted"},
			{kind: fenced, name: "s3 rm", script: "aws s3 rm s3://plans/site/index.html", prints: "delete:"},
			{kind: unfenced, name: "s3 ls", script: `aws s3 ls --recursive --summarize s3://plans`, prints: "Total Objects: 1"},
		},
	}, {
		program: libraryProgram("AWS SDK for Go", "github.com/aws/aws-sdk-go-v2/service/s3"), nightly: true,
		server: minio, way: intercept, connect: throughProxy,
		commands: []command{
			{kind: fenced, name: "CreateBucket", script: "libraries s3 create-bucket"},
			{kind: fenced, name: "PutObject", script: "libraries s3 put"},
			{kind: fenced, name: "CopyObject", script: "libraries s3 copy"},
			{kind: unfenced, name: "GetObject", script: "libraries s3 get", prints: "the plan"},
			{kind: fenced, name: "CreateMultipartUpload (with its parts)", script: "libraries s3 multipart"},
			{kind: fenced, name: "DeleteObject", script: "libraries s3 delete"},
			{kind: unfenced, name: "ListObjectsV2", script: "libraries s3 list", prints: "[copy parts]"},
		},
	}}
}

// startMinIO runs a server that checks signatures.
func startMinIO(s *site) http.Handler {
	s.setenv("MINIO_ROOT_USER=dummy", "MINIO_ROOT_PASSWORD=dummy-secret", "MINIO_BROWSER=off", "MINIO_CI_CD=on")
	s.setDummyAWSAccount()
	address := randomLoopbackAddress()
	s.waitUntilReady(s.startServer("minio", "server", "--address", address, filepath.Join(s.dir, "objects")), "http://"+address+"/minio/health/cluster", nil)
	return passTo("http", address)
}

func (s *site) setDummyAWSAccount() {
	s.setenv("AWS_ACCESS_KEY_ID=dummy", "AWS_SECRET_ACCESS_KEY=dummy-secret", "AWS_DEFAULT_REGION=us-east-1", "AWS_PAGER=")
}
