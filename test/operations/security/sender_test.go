package security

import (
	"fmt"
	"slices"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
)

func TestNoSenderCanPoseAsAnother(t *testing.T) {
	t.Parallel()
	n := start(t, nil)
	ctx := t.Context()
	n.cli("def apply", file(t, "queues: [open, pay.api, pay.bridge]\npolicies: {pay.#: {stamp-sender: true}}\n"))
	n.cli("user add eve --role client --password-file", file(t, n.password))
	n.cli("grant set eve pay.#=manage plain=manage")
	n.cli("bridge add b --from open --to pay.bridge")

	c := must(n.logIn("eve", n.password))
	for _, queue := range []string{"pay.stomp", "open", "plain"} {
		c.Put("SEND", nil, "destination", "/queue/"+queue, "JMSXUserID", "boss", "receipt", "1")
		must(c.Next())
	}

	credentials := oncemq.Credentials{User: "eve", Password: n.password}
	client := must(dial(t, "amqp://"+n.settings["listen"], oncemq.Config{Credentials: credentials}))
	forged := oncemq.NewMessage(make([]byte, 1<<20))
	forged.UserID = []byte("boss")
	check(must(must(client.OpenSession(ctx, nil)).Sender(ctx, "pay.amqp")).Send(ctx, forged))

	api := n.api("eve", n.password)
	properties := message.AppendProperties(nil, &message.Properties{UserID: []byte("boss")})
	symbolic := message.AppendData(slices.Concat([]byte("\x00\xa3\x14amqp:properties:list"), properties[3:]), nil)
	check(api.Call(ctx, "POST", adminapi.Path("queues", "pay.api", "messages"), adminapi.Send{Encoded: symbolic}, nil))

	for queue, sender := range map[string]string{
		"pay.stomp": "eve", "pay.amqp": "eve", "pay.api": "eve", "pay.bridge": command.BridgePrincipal,
		"plain": "eve",
	} {
		if got := n.next(queue).Get("JMSXUserID"); got != sender {
			t.Errorf("%s: the sender is %q, want %q", queue, got, sender)
		}
	}
	want(t, fmt.Sprint(api.Call(ctx, "DELETE", adminapi.Path("policies", "pay.#"), nil, nil)), "stamp-sender")
	trusting := adminapi.Settings{"stamp-sender": false}
	want(t, fmt.Sprint(api.Call(ctx, "PUT", adminapi.Path("policies", "plain"), trusting, nil)), "stamp-sender")
}
