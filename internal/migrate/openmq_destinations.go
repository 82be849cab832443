package migrate

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// tuningLines matches the settings of a destination that no client notices.
const tuningLines = `Created Administratively|Consumer Flow Limit|Is Local Destination|Local Delivery is Preferred|` +
	`XML schema URI List|Reload XML schema on failure`

var (
	tuningLine = regexp.MustCompile(tuningLines)
	// statisticsLine matches the lines that show no setting.
	statisticsLine = regexp.MustCompile(`^($|Current |Actual |Remote |In Delay Delivery |Held in Transaction )`)
	// destinationLine begins a destination in the output of "imqcmd query dst". The table before it has two titles.
	destinationLine = regexp.MustCompile(`(?m)^[ \t]*Destination Name[ \t]+(\S+)[ \t]*$`)
	attributeLine   = regexp.MustCompile(`^(Destination (?:Type|State)|Limit Behavior|Use Dead Message Queue|` +
		`Max Total Message Bytes|Max Bytes per Message|XML schema validation enabled|` + tuningLines + `|` +
		`Max Number of (?:Messages|Producers|Active Consumers|Backup Consumers)) (.+)$`)
	openMQSize = regexp.MustCompile(`(?i)^(-?\d{1,18})([bkm]?)$`)
)

// readDestinations reads the output of any number of runs of "imqcmd query dst".
func (o *openMQ) readDestinations(file, text string) error {
	var all []*element
	var open *element
	for i, line := range strings.Split(text, "\n") {
		line = strings.Join(strings.Fields(line), " ")
		e := &element{name: fmt.Sprintf("%.100s", line), file: file, line: i + 1}
		switch name, setting := destinationLine.FindStringSubmatch(line), attributeLine.FindStringSubmatch(line); {
		case name != nil:
			e.name, open = "destination", e
			e.addNew(e, "name", name[1]).isAttribute = true
			all = append(all, e)
		case strings.HasPrefix(line, "Successfully ") || strings.HasPrefix(line, "Querying "):
			open = nil
		case open == nil || statisticsLine.MatchString(line):
		case setting != nil:
			open.addNew(e, setting[1], setting[2])
		default:
			open.add(e)
		}
	}
	if queries := strings.Count(text, "Querying the destination where"); queries > len(all) {
		return fmt.Errorf("%s: it has %d queries but only %d destinations; repeat the queries that failed", file,
			queries, len(all))
	}
	if o.queried == nil {
		o.queried = map[*oldAddress]policy{}
	}
	for _, e := range all {
		if err := o.readDestination(e); err != nil {
			return err
		}
	}
	return nil
}

func (o *openMQ) readDestination(e *element) error {
	for _, name := range []string{
		"Destination Type", "Max Number of Messages", "Max Total Message Bytes", "Limit Behavior",
		"Use Dead Message Queue",
	} {
		if len(e.all(name)) != 1 {
			return e.errorf(`%s needs one line %q; give the whole output of "imqcmd query dst"`, e.describe(), name)
		}
	}
	o.r.track(e)
	o.r.accept(e)
	o.r.accept(e.peek("name"))
	name, kind := e.label(), strings.ToLower(o.r.text(e.peek("Destination Type")))
	if o.owns(name) {
		o.r.leaveOut(Unneeded, e, "it is temporary, or one of the old broker's own")
		return nil
	}
	if !slices.Contains(kinds, kind) {
		return e.errorf("%s: %.60q is neither Queue nor Topic", e.describe(), kind)
	}
	old, _ := o.declared.declare(e, name, kind)
	o.queried[old] = openMQDestination{
		messages: e.take("Max Number of Messages"), bytes: e.take("Max Total Message Bytes"),
		whenFull: e.peek("Limit Behavior"), useDMQ: e.peek("Use Dead Message Queue"),
		consumers: e.take("Max Number of Active Consumers"),
	}.policy(o.r, policy{})
	if size := e.take("Max Bytes per Message"); o.r.openMQLimit(size) > 0 {
		o.r.note(Manual, size, limitMessageSize)
	}
	if n := e.take("Max Number of Producers"); o.r.openMQLimit(n) > 0 {
		kind := Unsupported
		if n.text == "100" { // Open MQ's default
			kind = Unneeded
		}
		o.r.note(kind, n, limitClients)
	}
	if n := e.take("Max Number of Backup Consumers"); o.r.openMQLimit(n) > 0 {
		o.r.note(Unsupported, n, limitClients)
	}
	if validates := e.take("XML schema validation enabled"); o.r.boolean(validates) {
		o.r.note(Unsupported, validates, "message bodies are not checked")
	}
	if state := e.take("Destination State"); strings.Contains(o.r.text(state), "PAUSED") {
		o.r.note(Manual, state, "it is not paused here; see oncemq queue pause")
	}
	var tuning []string
	for _, line := range e.children {
		if tuningLine.MatchString(line.name) {
			o.r.accept(line)
			tuning = append(tuning, line.name)
		}
	}
	if tuning != nil {
		o.r.note(Unneeded, e, "these tune the old broker: %s", strings.Join(tuning, ", "))
	}
	return nil
}

// openMQDestination has the settings of a destination of Open MQ. A nil one has its default.
type openMQDestination struct{ messages, bytes, whenFull, useDMQ, consumers *element }

// policy adds the settings to p, which has the default limits. Open MQ redelivers a message for ever.
func (d openMQDestination) policy(r *report, p policy) policy {
	p[command.MaxFailures] = value{}
	if d.messages != nil {
		p.setNumber(r, command.MaxMessages, d.messages, r.openMQLimit(d.messages))
	}
	if d.bytes != nil {
		p.setNumber(r, command.MaxBytes, d.bytes, r.openMQLimit(d.bytes))
	}
	keepsDead := d.useDMQ == nil || r.boolean(d.useDMQ)
	if keepsDead {
		p[command.DeadLetterAddress] = value{text: deadMessageQueue, from: d.useDMQ}
		p[command.ExpiryAddress] = value{text: deadMessageQueue, from: d.useDMQ}
	}
	switch behavior := r.text(d.whenFull); behavior {
	case "", "REJECT_NEWEST":
	case "FLOW_CONTROL":
		p[command.WhenFull] = value{number: command.FullHold, from: d.whenFull}
	case "REMOVE_OLDEST", "REMOVE_LOW_PRIORITY":
		p[command.WhenFull] = (value{number: command.FullRing, from: d.whenFull})
		if keepsDead {
			p[command.WhenFull] = value{number: command.FullDeadLetter, from: d.whenFull}
		}
		if behavior == "REMOVE_OLDEST" && p.limited() {
			r.note(Changed, d.whenFull, "the oldest message of the lowest priority is removed first")
		}
	default:
		r.fault(d.whenFull, "%.60q is not FLOW_CONTROL, REJECT_NEWEST, REMOVE_OLDEST or REMOVE_LOW_PRIORITY", behavior)
	}
	if n := r.openMQLimit(d.consumers); n == 1 {
		p.setFlag(command.Exclusive, d.consumers, true)
	} else if n > 1 {
		r.note(Unsupported, d.consumers, limitClients)
	}
	return p
}

// openMQLimit reads a count, or a size with the unit b, k or m. No limit and a nil element give 0.
func (r *report) openMQLimit(e *element) int64 {
	text, ok := r.lookup(e)
	if !ok || strings.HasPrefix(text, "unlimited") {
		return 0
	}
	if m := openMQSize.FindStringSubmatch(text); m != nil {
		n, _ := strconv.ParseInt(m[1], 10, 64) // the syntax allows only numbers that fit
		if shift := map[string]int{"k": 10, "m": 20}[strings.ToLower(m[2])]; shift == 0 || n < 1<<31 {
			return max(n, 0) << shift
		}
	}
	r.fault(e, "%.60q is not a limit such as 1000, 10m or -1", text)
	return 0
}
