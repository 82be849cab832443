package command

// MaxBy is the longest SetTime.By, in bytes.
const MaxBy = 128

// SetTime sets the cluster's wall-clock time, and is the only way to move it backwards [4.5]. Data with a
// retention period keeps its remaining time, and unused join tokens are revoked. EffectCluster answers it, and
// all nodes get an EffectTimeSet.
type SetTime struct {
	Request uint64
	Wall    int64  // ms since 1970, above 0 and below MaxWall
	By      string // the requester, for the logs; at most MaxBy bytes
}

// MaxWall is the limit for SetTime: the end of the year 9999.
const MaxWall = 253_402_300_800_000

// KindSetTime is the kind of SetTime.
const KindSetTime Kind = 35

func init() { register[SetTime]() }

// Header implements Command.
func (c *SetTime) Header() Header {
	return Header{Kind: KindSetTime, Level: Level1, From: FromNode, Request: &c.Request, Answer: EffectCluster}
}

func (c *SetTime) append(dst []byte) []byte {
	return appendString(appendInt(appendUint(dst, c.Request), c.Wall), c.By)
}

func (c *SetTime) decode(r *reader) {
	c.Request = r.Uint()
	c.Wall = r.Int()
	c.By = r.Text()
}
