// Command apiclient uses a node through a client that oapi-codegen has generated from the OpenAPI document.
// TestGeneratedClientWorksWithANode generates that client and runs this program with the node's URL.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log"
	"math"
	"os"
)

var ctx = context.Background()

func must[T any](v T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return v
}

func want(ok bool, what string, answer []byte) {
	if !ok {
		log.Panicf("%s: %s", what, answer)
	}
}

func main() {
	c := must(NewClientWithResponses(os.Args[1]))
	messages(c)
	users(c)
	cluster(c)
}

// urgent is an AMQP message with priority 9, whose position needs all 64 bits, and a null body.
var urgent = []byte{0x00, 0x53, 0x70, 0xc0, 0x04, 0x02, 0x41, 0x50, 0x09, 0x00, 0x53, 0x77, 0x40}

func messages(c *ClientWithResponses) {
	for _, name := range []string{"from", "to"} {
		created := must(c.CreateQueueWithResponse(ctx, name, nil))
		want(created.JSON2XX != nil && !*created.JSON2XX.Existed, "creating a queue", created.Body)
	}
	sent := must(c.SendMessageWithResponse(ctx, "from", Send{Encoded: &urgent}))
	want(sent.JSON2XX != nil, "sending", sent.Body)

	// The answer is a stream of lines, which the methods that end in WithResponse would take for one JSON value.
	stream := must(c.BrowseMessages(ctx, "from", nil))
	defer stream.Body.Close()
	browsed := must(io.ReadAll(stream.Body))
	var m Message
	var slice Slice
	lines := json.NewDecoder(bytes.NewReader(browsed))
	lines.DisallowUnknownFields()
	want(lines.Decode(&m) == nil && lines.Decode(&slice) == nil, "decoding a slice", browsed)
	want(*m.Position > math.MaxInt64 && bytes.Equal(*m.Encoded, urgent), "browsing", browsed)

	move := Move{Incarnation: slice.Incarnation, Positions: &[]uint64{*m.Position}, To: new("to")}
	moved := must(c.MoveMessagesWithResponse(ctx, "from", nil, move))
	want(moved.JSON2XX != nil && *moved.JSON2XX.Messages == 1, "moving", moved.Body)

	list := must(c.ListQueuesWithResponse(ctx, &ListQueuesParams{Where: new("depth>0")}))
	want(list.JSON2XX.Total == 1 && *(*list.JSON2XX.Queues)[0].Name == "to", "listing", list.Body)

	policy := must(c.PutPolicyWithResponse(ctx, "to", PutPolicyJSONRequestBody{"max-messages": 5}))
	want(policy.JSON2XX != nil && *policy.JSON2XX.Pattern == "to", "setting a policy", policy.Body)

	missing := must(c.GetQueueWithResponse(ctx, "missing", nil))
	want(*missing.ApplicationproblemJSONDefault.Status == 404, "a missing queue", missing.Body)
}

func users(c *ClientWithResponses) {
	added := must(c.PutUserWithResponse(ctx, "shop", nil, PasswordBody{Password: nil}))
	want(added.JSON2XX != nil, "a user whose password is null", added.Body)
	const large int64 = 5 << 40
	set := must(c.PutUserAccessWithResponse(ctx, "shop", Access{Limits: &Limits{StoredBytes: new(large)}}))
	want(set.JSON2XX != nil, "setting a quota", set.Body)
	list := must(c.ListUsersWithResponse(ctx, nil))
	user := (*list.JSON2XX.Users)[0]
	want(*user.Limits.StoredBytes == large && *user.Usage.StoredBytes == 0, "listing users", list.Body)
}

func cluster(c *ClientWithResponses) {
	status := must(c.GetStatusWithResponse(ctx))
	want(*status.JSON2XX.Role == "leader" && *status.JSON2XX.AppliedIndex > 0, "the status", status.Body)
	members := must(c.GetClusterWithResponse(ctx))
	want(len(*members.JSON2XX.Members) == 1 && members.JSON2XX.TimeSet == nil, "the members", members.Body)
	sessions := must(c.ListSessionsWithResponse(ctx, nil))
	want(len(*sessions.JSON2XX.Unreachable) == 0, "the sessions", sessions.Body)
}
