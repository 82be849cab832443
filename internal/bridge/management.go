package bridge

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/message"
)

// queueInfo is what another broker says about the source queue.
type queueInfo struct {
	// messages counts those that wait. Artemis includes those that are scheduled or that consumers hold.
	messages int64
	// consumers includes the bridge, and is 0 if unknown. The messages that they hold are not counted.
	consumers int64
	// dropsRejected is set if the queue is not known to keep the messages that a consumer rejects.
	dropsRejected bool
	// dropsAfter, if not 0, is how often a message can return to the queue without being dropped.
	// A policy of RabbitMQ may lower it.
	dropsAfter uint64
}

// management asks the management address of RabbitMQ or Artemis about the source queue. AMQP itself cannot tell an
// empty queue from one whose messages go to another consumer.
type management struct {
	requests *client.Sender
	replies  *client.Receiver
	request  func() []byte
	read     func(*message.Sections) (queueInfo, error)
	pending  *client.Send // nil between requests
	latest   queueInfo
}

// manageRabbit attaches a pair of links. path is the queue's AMQP address.
func manageRabbit(s *client.Session, path string) *management {
	const address = "/management"
	paired := client.LinkOptions{Properties: message.Map{{Key: message.Symbol("paired"), Value: true}}, SendSettled: true}
	return &management{
		requests: s.NewPlainSender(address, address, paired),
		replies:  s.Receive(client.Source{Address: address, Name: address, Settled: true, LinkOptions: paired}),
		read:     readRabbitQueue,
		request: func() []byte {
			p := message.Properties{MessageID: path, To: path, Subject: "GET", ReplyTo: "$me"}
			return message.AppendAMQPValue(message.AppendProperties(nil, &p), nil)
		},
	}
}

// artemisCount asks for the number of messages in a queue, which may be written as ADDRESS::QUEUE.
func artemisCount(s *client.Session, link, queue string) *management {
	if _, name, ok := strings.Cut(queue, "::"); ok {
		queue = name
	}
	m := manageArtemis(s, link, "queue."+queue, "_AMQ_Attribute", "messageCount", []string{})
	m.read = readArtemisCount
	return m
}

// artemisSettings asks for the delivery limit of an address, which may be written as ADDRESS::QUEUE.
func artemisSettings(s *client.Session, address string) *management {
	address, _, _ = strings.Cut(address, "::")
	m := manageArtemis(s, "settings", "broker", "_AMQ_OperationName", "getAddressSettingsAsJSON", []string{address})
	m.read = readArtemisSettings
	return m
}

// manageArtemis attaches a sender, and a temporary queue for the replies. link is the name of the sender,
// which must be unique in the session. kind is the property that holds name.
func manageArtemis(s *client.Session, link, resource, kind, name string, arguments []string) *management {
	replies := s.Receive(client.Source{Temporary: true, Settled: true})
	body, _ := json.Marshal(arguments) // strings always encode
	return &management{
		requests: s.NewPlainSender("activemq.management", link, client.LinkOptions{}),
		replies:  replies,
		request: func() []byte {
			request := message.AppendProperties(nil, &message.Properties{ReplyTo: replies.Address()})
			request = message.AppendApplicationProperties(request, message.Map{
				{Key: "_AMQ_ResourceName", Value: resource}, {Key: kind, Value: name},
			})
			return message.AppendAMQPValue(request, string(body))
		},
	}
}

// artemisDeliveries is the default of max-delivery-attempts.
const artemisDeliveries = 10

// readArtemisSettings reads a JSON array whose one string is a JSON object.
func readArtemisSettings(s *message.Sections) (queueInfo, error) {
	var answer [1]string
	if err := json.Unmarshal(sectionValue(s.Body).Name(), &answer); err != nil {
		return queueInfo{}, err
	}
	settings := struct {
		DeadLetterAddress, DLA string // the name depends on the version
		MaxDeliveryAttempts    int64
	}{MaxDeliveryAttempts: artemisDeliveries}
	switch err := json.Unmarshal([]byte(answer[0]), &settings); {
	case err != nil, settings.DeadLetterAddress != "", settings.DLA != "":
		return queueInfo{}, err
	case settings.MaxDeliveryAttempts <= 0:
		return queueInfo{dropsRejected: true}, nil
	case settings.MaxDeliveryAttempts == 1:
		return queueInfo{}, errNoRedelivery
	}
	return queueInfo{dropsRejected: true, dropsAfter: uint64(settings.MaxDeliveryAttempts - 1)}, nil
}

func readArtemisCount(s *message.Sections) (queueInfo, error) {
	answer := string(sectionValue(s.Body).Name())
	count, err := strconv.ParseInt(strings.Trim(answer, "[]"), 10, 64)
	if err != nil {
		return queueInfo{}, fmt.Errorf("it has answered %s", answer)
	}
	return queueInfo{messages: count}, nil
}

// ask sends a request unless one is pending. Call it until it fails, or reports that latest has the answer.
func (m *management) ask() (answered bool, err error) {
	if err := cmp.Or(m.requests.Err(), m.replies.Err()); err != nil || !m.replies.Attaching.Done() {
		return false, err
	}
	if m.pending == nil {
		m.replies.SetWindow(2) // RabbitMQ needs credit before the request, and a window of 1 gives it only in Take
		m.pending = m.requests.Send(m.request())
	}
	reply := m.replies.Take()
	if reply == nil {
		return false, m.pending.Err()
	}
	m.pending = nil
	s, err := message.ParseSections(reply.Payload, message.Limits{})
	if err == nil {
		m.latest, err = m.read(&s)
	}
	return err == nil, err
}

// close detaches both links, so that Artemis deletes the queue for the replies.
func (m *management) close() {
	m.requests.Close()
	m.replies.Close()
}
