package commands

import (
	"bytes"
	"compress/zlib"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"net"

	"github.com/oncemq/oncemq/internal/protocol/openwire"
	"github.com/oncemq/oncemq/internal/testing/wiretest"
)

func overOpenWire(work func(c *wiretest.Conn, body []byte) error) crowdClient {
	return func(ctx context.Context, address string, body []byte) error {
		socket, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		ctx, hangUp := context.WithCancel(ctx)
		defer hangUp()
		context.AfterFunc(ctx, func() { _ = socket.Close() })
		c, err := wiretest.Dial(wiretest.NewClient(rand.Text()), socket, "")
		if err != nil {
			return err
		}
		return errors.Join(work(c, body), c.Logout())
	}
}

func sendOverOpenWire(c *wiretest.Conn, body []byte) error {
	return c.Do(c.NewSession().Stamp(wiretest.Bytes(wiretest.Queue("scans"), body)))
}

// sendCompressed sends a frame that is far smaller than the memory that its message needs.
func sendCompressed(c *wiretest.Conn, body []byte) error {
	content := bytes.NewBuffer(binary.BigEndian.AppendUint32(nil, uint32(len(body))))
	w := zlib.NewWriter(content)
	_, err := w.Write(body)
	if err = errors.Join(err, w.Close()); err != nil {
		return err
	}
	m := wiretest.Bytes(wiretest.Queue("scans"), content.Bytes())
	m.Compressed = true
	return c.Do(c.NewSession().Stamp(m))
}

func receiveOverOpenWire(c *wiretest.Conn, body []byte) error {
	s := c.NewSession()
	consumer := s.Consumer(wiretest.Queue("scans"), 0)
	if err := c.Do(consumer); err != nil {
		return err
	}
	c.Post(&openwire.MessagePull{Consumer: consumer.ID, Destination: consumer.Destination})
	d, err := c.Receive()
	if err != nil {
		return err
	}
	if !bytes.Equal(d.Message.Content, body) {
		return errors.New("a message has changed")
	}
	return c.Do(s.Ack(openwire.AckConsumed, d))
}
