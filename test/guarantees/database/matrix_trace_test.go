package database

import "github.com/oncemq/oncemq/internal/client/received"

func init() {
	matrixRows = append(matrixRows, matrixRow{name: "cause", play: namesTheCause, isFast: true})
}

func namesTheCause(c *matrixCell) {
	out := newName()
	id := c.send(script{Steps: steps("send " + out + " g")})
	c.startProbe(probeConfig{})
	d := must(c.b.receiver(out).Receive(c.b.ctx))
	want(c, "the cause", d.Message.Annotations["x-opt-oncemq-cause"], any(received.Cause(id, c.queue)))
}
