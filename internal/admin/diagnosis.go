package admin

import (
	"context"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// Diagnoses derives explanations from the API's other operations. Package diagnose implements it. An error is that of
// the Source, or a *StatusError.
type Diagnoses interface {
	// Why explains why the messages of an address wait. kind is KindQueue, KindTopic, or empty for either.
	Why(ctx context.Context, from adminapi.Source, kind, name string) (adminapi.Explanation, error)
	// DeadLetters counts the messages of a queue by their last death. A limit of 0 means all messages.
	DeadLetters(
		ctx context.Context, from adminapi.Source, queue, selector string, limit uint64, scan adminapi.Scan,
	) (adminapi.DeadLetters, error)
	// Trace finds the messages with an ID in the queues whose names match the regular expression in.
	Trace(ctx context.Context, from adminapi.Source, id, in string, scan adminapi.Scan) (adminapi.Trace, error)
	// UserRemoval reports what deleting a user would leave in the cluster.
	UserRemoval(ctx context.Context, from adminapi.Source, user string) (adminapi.UserRemoval, error)
	// Check runs a health check. An error of the Source becomes part of the result.
	Check(ctx context.Context, from adminapi.Source, check adminapi.Check) adminapi.Finding
}
