package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

func callS3(ctx context.Context, call string) (string, error) {
	client, err := s3Client()
	if err != nil {
		return "", err
	}
	bucket := new("plans")
	switch call {
	case "create-bucket":
		_, err = client.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: bucket})
	case "put":
		_, err = client.PutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: new("plan"), Body: strings.NewReader("the plan")})
	case "copy":
		_, err = client.CopyObject(ctx, &s3.CopyObjectInput{Bucket: bucket, Key: new("copy"), CopySource: new("plans/plan")})
	case "delete":
		_, err = client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: bucket, Key: new("plan")})
	case "multipart":
		err = uploadInParts(ctx, client, bucket, new("parts"))
	case "get":
		return downloadObject(ctx, client, bucket, new("copy"))
	case "list":
		return listKeys(ctx, client, bucket)
	default:
		err = unknownCallError(call)
	}
	return "done", err
}

// s3Client sets the proxy itself, because Go ignores HTTPS_PROXY for an endpoint on loopback.
func s3Client() (*s3.Client, error) {
	endpoint, err := requiredEnv("AWS_ENDPOINT_URL")
	if err != nil {
		return nil, err
	}
	proxy, err := url.Parse(os.Getenv("HTTPS_PROXY"))
	if err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(os.Getenv("AWS_CA_BUNDLE"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	return s3.New(s3.Options{
		BaseEndpoint:               &endpoint,
		Region:                     "us-east-1",
		UsePathStyle:               true,
		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenSupported, // as package config sets it
		HTTPClient:                 &http.Client{Transport: &http.Transport{Proxy: http.ProxyURL(proxy), TLSClientConfig: &tls.Config{RootCAs: roots}}},
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: os.Getenv("AWS_ACCESS_KEY_ID"), SecretAccessKey: os.Getenv("AWS_SECRET_ACCESS_KEY")}, nil
		}),
	}), nil
}

func uploadInParts(ctx context.Context, client *s3.Client, bucket, key *string) error {
	upload, err := client.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: bucket, Key: key, ChecksumAlgorithm: types.ChecksumAlgorithmCrc32})
	if err != nil {
		return err
	}
	var parts []types.CompletedPart
	for i, text := range []string{strings.Repeat("a", 5<<20), "the rest"} {
		number := new(int32(i + 1))
		part, err := client.UploadPart(ctx, &s3.UploadPartInput{Bucket: bucket, Key: key, UploadId: upload.UploadId, PartNumber: number, Body: strings.NewReader(text)})
		if err != nil {
			return err
		}
		parts = append(parts, types.CompletedPart{PartNumber: number, ETag: part.ETag, ChecksumCRC32: part.ChecksumCRC32})
	}
	_, err = client.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
		Bucket:          bucket,
		Key:             key,
		UploadId:        upload.UploadId,
		MultipartUpload: &types.CompletedMultipartUpload{Parts: parts},
	})
	return err
}

func downloadObject(ctx context.Context, client *s3.Client, bucket, key *string) (string, error) {
	object, err := client.GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: key})
	if err != nil {
		return "", err
	}
	defer object.Body.Close()
	text, err := io.ReadAll(object.Body)
	return string(text), err
}

func listKeys(ctx context.Context, client *s3.Client, bucket *string) (string, error) {
	list, err := client.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: bucket})
	if err != nil {
		return "", err
	}
	var names []string
	for _, object := range list.Contents {
		names = append(names, *object.Key)
	}
	return fmt.Sprint(names), nil
}
