package command

// MainSite is the name of the site at which a cluster was created.
const MainSite = "main"

// Switchover makes Site the active site, so that the members of the other one become standbys. The leader then moves
// the votes. Repeating it changes nothing. Only the admin API proposes it. EffectMember answers it.
type Switchover struct {
	Request uint64
	Site    string
}

// KindSwitchover is the kind of Switchover.
const KindSwitchover Kind = 60

func init() { register[Switchover]() }

// Header implements Command.
func (c *Switchover) Header() Header {
	return Header{Kind: KindSwitchover, Level: Level4, From: FromNode, Request: &c.Request, Answer: EffectMember}
}

func (c *Switchover) append(dst []byte) []byte {
	return appendString(appendUint(dst, c.Request), c.Site)
}

func (c *Switchover) decode(r *reader) { c.Request, c.Site = r.Uint(), r.Text() }

func (c *TokenPut) level() uint32 {
	if c.Site != "" {
		return Level4
	}
	return Level1
}
