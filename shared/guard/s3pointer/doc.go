// Package s3pointer keeps a pointer in an S3 bucket, such as the current release of a channel,
// that only the newest holder can move.
//
// No service of ours runs in front of a bucket. The writers therefore compare the tokens, and
// the bucket compares the object. Point reads the pointer, checks the marks in it, and writes
// with If-Match or If-None-Match. Upload large objects first, under names of their own, and move
// the pointer last.
//
// # Guarantees
//
//   - It has the guarantees that guardtest checks for every guard (TestConformance).
//   - A write that was delayed or repeated changes nothing after a newer one. No two versions of
//     a pointer have the same text, and so no two have the same ETag
//     (TestAWriteThatArrivesLateMovesNothing).
//   - A store that ignores If-Match or If-None-Match is refused before the pointer is moved
//     (TestAStoreThatIgnoresAConditionIsRefused).
//
// # Not guaranteed
//
//   - Protection of objects that are written by other means. An ETag of S3 depends on the content
//     only, so that If-Match on a plain object admits an outdated write when the same content is
//     back.
//   - Protection against writers without this package. A bucket policy can at least require
//     conditional writes.
//   - The marks of a pointer that was deleted.
package s3pointer
