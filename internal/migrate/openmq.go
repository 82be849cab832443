package migrate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

const (
	// deadMessageQueue is where Open MQ puts dead and expired messages.
	deadMessageQueue = "mq.sys.dmq"

	wantedOpenMQFiles = `give config.properties, passwd, accesscontrol.properties and the output of "imqcmd query dst"`
)

// kinds has the kinds of destinations, which Open MQ spells as OncemQ does. Read only.
var kinds = []string{adminapi.KindQueue, adminapi.KindTopic}

// OpenMQ translates the files of one broker: config.properties, the user file, accesscontrol.properties and the output
// of "imqcmd query dst". Each is optional, and is recognised by its content. An error has one fault on each line.
func OpenMQ(ctx context.Context, source Source, files []string) (*Result, error) {
	config := &element{taken: true}
	r := newReport(func(name string) (string, bool) {
		if value, ok := source.Property(name); ok {
			return value, true
		} else if e := config.peek(name); e != nil {
			return e.text, true
		}
		return "", false
	})
	r.track(config)
	old := &openMQ{r: r, config: config, declared: newAddresses(r)}
	for _, file := range files {
		text, err := readText(ctx, source, file)
		if err != nil {
			return nil, err
		}
		if err := old.read(file, text); err != nil {
			return nil, err
		}
	}
	users := newUsers(r, " --openmq-digest")
	old.readConfiguration(files[0])
	old.readAccounts(users)
	old.declareNamed()
	result, err := translateBroker(r, old, old.declared, users)
	old.directory.finish(result)
	reportBehaviours(r, files[0], ignoredDuplicateIDs)
	return r.finish(old, result, err)
}

// openMQ is the oldBroker for Open MQ. A queue and a topic can have the same name there, so an undeclared name stands
// for both.
type openMQ struct {
	r        *report
	config   *element
	declared *addresses
	accounts []account
	// directory is nil unless the users were in LDAP.
	directory *ldapLogin
	// access is nil without an access control file. unrestricted is set if the broker did not use one.
	access       *accessControl
	unrestricted *element
	// principals has a user and group for each role.
	principals map[string]account
	// created has the policies that an undeclared destination can have, by kind.
	created    map[string][]policy
	autoCreate map[string]bool
	// queried has the policy of each destination that imqcmd has shown.
	queried map[*oldAddress]policy
}

var (
	accessControlLine = regexp.MustCompile(`(?m)^\s*(version\W+JMQFile|(connection|queue|topic)\.\S+\.(allow|deny)\.)`)
	propertyLine      = regexp.MustCompile(`(?m)^[\s#]*imq\.[\w.]+\s*[=:]`)
)

func (o *openMQ) read(file, text string) (err error) {
	switch {
	case destinationLine.MatchString(text):
		return o.readDestinations(file, text)
	case strings.Contains(text, "Listing all the destinations"):
		return fmt.Errorf(`%s: "imqcmd list dst" shows no settings; save the output of "imqcmd query dst" for each `+
			"destination instead", file)
	case accessControlLine.MatchString(text) && o.access != nil:
		return fmt.Errorf("%s: %s is an access control file too; give the one for the service that clients use",
			file, o.access.file)
	case accessControlLine.MatchString(text):
		o.access, err = readAccessControl(o.r, file, text)
	case accountLine.MatchString(text):
		return o.readUserFile(file, text)
	case propertyLine.MatchString(text), strings.Contains(text, "#") && parseEntries(text) == nil:
		for _, p := range parseProperties(o.r, file, text) {
			e := p.element(file)
			if strings.HasPrefix(p.key, "imq.autocreate.") {
				e.address = command.AnyWords
			}
			o.config.add(e)
		}
	case strings.Contains(text, "-----------"):
		return fmt.Errorf("%s: it shows no destination in English; run imqcmd with LC_ALL=C, and check that it succeeds",
			file)
	default:
		return fmt.Errorf("%s: it is not one of Open MQ's files; %s", file, wantedOpenMQFiles)
	}
	return err
}

// readConfiguration reads the settings for automatically created destinations. Notes about missing files go to file.
func (o *openMQ) readConfiguration(file string) {
	if e := cmp.Or(o.config.take("imq.jms.accesscontrol.enabled"), o.config.take("imq.accesscontrol.enabled")); e != nil {
		if general := o.config.peek("imq.accesscontrol.enabled"); general != nil && general != e {
			o.r.note(Unneeded, general, "%s overrides it", e.name)
		}
		if o.r.text(e) == "false" {
			o.unrestricted = e
		}
	}
	if o.access == nil && o.unrestricted == nil {
		o.r.note(Manual, &element{name: "accesscontrol.properties", file: file, line: 1},
			"it was not given, so no user has permissions")
	}
	const prefix = "imq.autocreate."
	o.created, o.autoCreate = map[string][]policy{}, map[string]bool{}
	for _, kind := range kinds {
		d := openMQDestination{
			messages: o.config.take(prefix + "destination.maxNumMsgs"),
			bytes:    o.config.take(prefix + "destination.maxTotalMsgBytes"),
			whenFull: o.config.take(prefix + "destination.limitBehavior"),
			useDMQ:   o.config.take(prefix + "destination.useDMQ"),
		}
		if kind == adminapi.KindQueue {
			d.consumers = o.config.take(prefix + "queue.maxNumActiveConsumers")
		}
		p, enabled := d.policy(o.r, policy{
			command.MaxMessages: {number: 100_000}, command.MaxBytes: {number: 10 << 30},
		}), o.config.take(prefix+kind)
		o.autoCreate[kind] = enabled == nil || o.r.boolean(enabled)
		p.setFlag(command.AutoCreate, enabled, o.autoCreate[kind])
		o.created[kind] = []policy{p}
		if o.queried == nil { // any name may then be one that an administrator created, with no limits
			o.created[kind] = append(o.created[kind], openMQDestination{}.policy(o.r, policy{}))
		}
		if !o.autoCreate[kind] {
			o.r.note(Changed, enabled, "one setting, auto-create, covers queues and topics; it became false")
		}
	}
	if o.queried == nil {
		o.r.note(Manual, &element{name: "imqcmd query dst", file: file, line: 1},
			"its output was not given, so no address has a limit")
	}
}

// declareNamed declares the destinations that only a rule names. As an undeclared name, each would also represent a
// destination of the other kind, which the rule is not for.
func (o *openMQ) declareNamed() {
	if o.declared.byName[deadMessageQueue] == nil {
		o.declared.declare(&element{}, deadMessageQueue, adminapi.KindQueue)
	}
	if o.access == nil || o.unrestricted != nil {
		return
	}
	for i, kind := range kinds {
		own, other := o.access.destinations[kind], o.access.destinations[kinds[1-i]]
		for _, name := range slices.Sorted(maps.Keys(own)) {
			if x := own[name]; x.expression == nil && other[name] == nil && o.declared.byName[name] == nil &&
				!o.owns(name) && checkAddress(name) == nil {
				o.declared.declare(x.from, name, kind)
				o.r.note(Changed, x.from, "%q was declared as a %s, because this rule names it", name, kind)
			}
		}
	}
}

func (o *openMQ) patterns() (patterns []string) {
	for _, kind := range kinds {
		for _, x := range o.access.rulesFor(kind) {
			if x.pattern != "" {
				patterns = append(patterns, x.pattern)
			}
		}
	}
	return patterns
}

func (*openMQ) owns(name string) bool {
	return strings.HasPrefix(name, "mq.metrics.") || strings.HasPrefix(name, "__JMQ") ||
		strings.HasPrefix(name, "temporary_destination:")
}

func (o *openMQ) oldAddresses(name string) []*oldAddress {
	queue, topic := &oldAddress{name: name, kind: adminapi.KindQueue}, &oldAddress{name: name, kind: adminapi.KindTopic}
	switch declared := o.declared.byName[name]; {
	case declared != nil:
		return declared
	case name == temporaryQueue:
		queue.name = "temporary_destination://queue/1"
		return []*oldAddress{queue}
	case name == temporaryTopic:
		topic.name = "temporary_destination://topic/1"
		return []*oldAddress{topic}
	}
	return []*oldAddress{queue, topic}
}

func (o *openMQ) policies(name string) (all []policy) {
	for _, old := range o.oldAddresses(name) {
		if p, ok := o.queried[old]; ok {
			all = append(all, p)
		} else if name == deadMessageQueue {
			all = append(all, policy{command.MaxFailures: {}})
		} else {
			all = append(all, o.created[old.kind]...)
		}
	}
	for i, p := range all {
		if o.declared.byName[name] != nil {
			all[i] = maps.Clone(p) // it exists, so it follows what undeclared names do
			all[i].setFlag(command.AutoCreate, nil, o.autoCreate[adminapi.KindQueue] && o.autoCreate[adminapi.KindTopic])
		} else if isDeadLetterQueue(name) {
			all[i] = p.forDeadLetters()
		}
	}
	return all
}

func (o *openMQ) permissions(name string) (all []ruling) {
	for _, old := range o.oldAddresses(name) {
		x := ruling{
			from: o.unrestricted, scope: "the " + old.kind + " " + strconv.Quote(showWitness(old.name)),
			permissions: map[string]command.Permission{},
		}
		for role, who := range o.principals {
			if o.unrestricted != nil {
				x.permissions[role] = command.ClientPerms
			} else if o.access != nil {
				x.from, x.permissions[role] = o.access.rules, o.access.permissions(who, old)
			}
			if !o.autoCreate[old.kind] {
				x.permissions[role] &^= command.PermCreate
			}
		}
		all = append(all, x)
	}
	return all
}

// management gives those who could connect to the admin service what imqcmd does to destinations.
func (o *openMQ) management() ruling {
	all := ruling{permissions: map[string]command.Permission{}}
	for _, role := range slices.Sorted(maps.Keys(o.principals)) {
		if o.access != nil && o.access.mayConnect(o.principals[role], "ADMIN") {
			all.from = o.access.rules
			all.permissions[role] = command.PermManage | command.PermView | command.PermCreate | command.PermDelete
			o.r.note(Manual, all.from, "the role %q manages addresses; to manage the cluster, a user needs the "+
				"built-in role admin", role)
		}
	}
	return all
}

// openMQHints explains the properties that no reader takes. The first that matches applies. Read only.
var openMQHints = []hint{
	newHint(Unneeded, `imq\.(instance)?config\.version`, "it is the version of the file"),
	newHint(Manual, `imq\.portmapper\.(port|hostname)|imq\.hostname|imq\.jms\.tcp\..*`,
		`set "listen" or "listen-openmq" in the node's settings`+remoteAdvice),
	newHint(Manual, `imq\.ssljms\.tls\..*|imq\.keystore\..*`,
		`set "listen-tls", "tls-cert" and "tls-key" in the node's settings`),
	newHint(Manual, `imq\.service\.activelist`,
		`"listen" replaces jms, and "listen-tls" ssljms; the HTTP and WebSocket transports are not served`),
	newHint(Manual, `imq\.(brokerid|instancename)`, `set "name" in the node's settings`),
	newHint(Manual, `imq\.cluster\..*`, `start three nodes with "peers"; each has a replica of every queue`),
	newHint(Manual, `imq\.system\.max_(count|size)`, `set "disk-reserve" in the node's settings, and limits in policies`),
	newHint(Manual, `imq\.message\.max_size|imq\.autocreate\.destination\.maxBytesPerMsg`, limitMessageSize),
	newHint(Manual, `imq\.(\w+\.)?authentication\.type`, `set "openmq-login" in the node's settings`),
	newHint(Manual, `imq\.(\w+\.)?accesscontrol\.file\..*|imq\.user_repository\.file\..*`,
		"check that the file that you gave is the one that it names"),
	newHint(Manual, `imq\.metrics\..*`, "every node serves Prometheus metrics"),
	newHint(Manual, `imq\.transaction\..*`, `set "tx-timeout" and "tx-idle-timeout" in the node's settings`),
	newHint(Changed, `imq\.user_repository\.ldap\.gidattr`, "a group's name is the first value of its DN"),
	newHint(Unsupported, `imq\.user_repository\..*|imq\.(\w+\.)?(accesscontrol|authentication)\..*`,
		"users and roles are kept in the cluster"),
	newHint(Manual, `imq\.bridge\.stomp\..*`, `STOMP clients connect to "listen" or "listen-tls"`),
	newHint(Unsupported, `imq\.bridge\..*`, "to forward to another broker, see oncemq bridge add"),
	newHint(Unsupported, `imq\.(https?|wss?)jms\..*`, "Open MQ's HTTP and WebSocket transports are not served"),
	newHint(Unsupported, `imq\.autocreate\..*(maxNumProducers|maxNumBackupConsumers)`, limitClients),
	newHint(Unsupported, `imq\.autocreate\.reaptime`, "an address stays, unless its policy has auto-delete"),
	newHint(Unsupported, `imq\.destination\.(DMQ\.truncateBody|logDeadMsgs)`,
		"dead letters are kept whole, and counted in the metrics"),
	newHint(Unneeded, `imq\.autocreate\..*(isLocalOnly|localDeliveryPreferred)`, "every node serves every queue"),
	newHint(Unneeded, `imq\.(service\.list|(ssl)?jms\.(protocol|service)type|portmapper\.(sotimeout|bind)|restart\.code)|`+
		`imq\.(packet|diag|memory|fix)\..*`, "it tunes the old broker's internals"),
	newHint(Unneeded, `imq\.persist\..*|imq\.store\..*`, "it tunes the old broker's storage"),
	newHint(Unneeded, `imq\.(jmx|admin|ssladmin|passfile|imqcmd)\..*`,
		"OncemQ is managed through its command line and admin API"),
	newHint(Unneeded, `.*(_threads|threadpool_model|consumerFlowLimit|\.threshold|\.count|\.interval|\.backlog)|`+
		`imq\.(log|shared|protocol)\..*|(java\.util\.logging|com\.sun\.messaging)\..*|handlers|\.level`,
		"it tunes the old broker's internals"),
}

const (
	limitMessageSize = "limit each user instead: oncemq limit set USER message-bytes=SIZE"
	limitClients     = "an address has no limit on its clients; oncemq limit set limits those of a user"
)

func (*openMQ) explain(e *element) (Kind, string) { return findHint(openMQHints, e) }
