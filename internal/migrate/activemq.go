package migrate

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

const wantedClassicFiles = "give ActiveMQ Classic's activemq.xml"

// loginFileName matches the lower-case names of the files that JAAS reads.
var loginFileName = regexp.MustCompile(`(user|group|role).*\.properties$|\.config$`)

// ActiveMQ translates the files of one ActiveMQ Classic broker: activemq.xml, the files of its JAAS login, and
// properties files with the values of placeholders. An error has one fault on each line, with its file and line.
func ActiveMQ(ctx context.Context, source Source, files []string) (*Result, error) {
	r := newReport(source.Property)
	broker, loginFiles, err := loadClassic(ctx, source, r, files)
	if err != nil {
		return nil, err
	}
	users := newUsers(r, "")
	directory, err := readClassicUsers(ctx, source, users, broker, loginFiles)
	if err != nil {
		return nil, err
	}
	old := &classic{r: r, declared: newAddresses(r)}
	old.readDestinations(broker, source)
	old.routes = old.readVirtualDestinations(broker)
	old.access = readAuthorization(r, broker, users)
	old.readPolicies(broker)
	old.readOfflineTimeout(broker)
	if err := old.findExpiredOrigins(); err != nil {
		return nil, err
	}
	result, err := translateBroker(r, old, old.declared, users)
	directory.finish(result)
	if err == nil {
		result.Definitions.Routes = old.routes
	}
	reportBehaviours(r, broker.file, classicBehaviours...)
	reportConnectors(r, broker)
	return r.finish(old, result, err)
}

// loadClassic returns the broker element and the names of the JAAS files. It gives r the values of the other files.
func loadClassic(
	ctx context.Context, source Source, r *report, files []string,
) (broker *element, loginFiles []string, err error) {
	values := &element{taken: true, explain: func(*element) (Kind, string) {
		return Unneeded, "nothing that is translated refers to it"
	}}
	r.track(values)
	for _, file := range files {
		switch base := strings.ToLower(filepath.Base(file)); {
		case loginFileName.MatchString(base):
			loginFiles = append(loginFiles, file)
		case filepath.Ext(base) == ".properties":
			var text string
			text, err = readText(ctx, source, file)
			for _, p := range parseProperties(r, file, text) {
				values.add(p.element(file))
			}
		case broker != nil:
			err = fmt.Errorf("%s: %s has a broker already; translate one at a time", file, broker.file)
		default:
			broker, err = loadBrokerElement(ctx, source, r, file)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	if broker == nil {
		return nil, nil, errors.New("no file has a <broker>; " + wantedClassicFiles)
	}
	r.property = func(name string) (string, bool) {
		if value := values.peek(name); value != nil { // Spring, too, prefers the files to the environment
			r.accept(value)
			return value.text, true
		}
		return source.Property(name)
	}
	return broker, loginFiles, nil
}

// loadBrokerElement returns the one broker of a file, and reports the other beans.
func loadBrokerElement(ctx context.Context, source Source, r *report, file string) (*element, error) {
	raw, err := source.Read(ctx, file)
	if err != nil {
		return nil, err
	}
	root, err := parseXML(file, raw, wantedClassicFiles)
	if err != nil {
		return nil, err
	}
	if checkRoot(root) == nil || (root.name == "broker" && root.peek("server") != nil) {
		return nil, fmt.Errorf("%s: it looks like a file of Artemis or HornetQ; use oncemq migrate artemis", file)
	}
	r.track(root)
	root.taken = true
	if root.name == "broker" {
		return root, nil
	}
	brokers := root.all("broker")
	if len(brokers) != 1 {
		return nil, fmt.Errorf("%s: its root <%.60s> has %d <broker> elements, and must have one; %s", file, root.name,
			len(brokers), wantedClassicFiles)
	}
	root.explain = func(*element) (Kind, string) {
		return Manual, "only <broker> is read; move any Camel routes or other programs into a process of their own"
	}
	return brokers[0], nil
}

// classic is the oldBroker for ActiveMQ Classic.
type classic struct {
	r        *report
	declared *addresses
	// hints has the patterns whose names are, as the user says, all of one kind. The most specific comes first.
	hints   []destination
	routes  map[string]adminapi.RouteSpec
	access  *authorization
	entries []*policyEntry
	// fallback applies to the destinations that no entry matches.
	fallback *policyEntry
	// offlineTimeout is the time after which Classic deletes an unused durable subscription, or nil if it never does.
	offlineTimeout *element
	// expiredFrom has the places where Classic kept the messages that now go to expiredQueue.
	expiredFrom []place
	witnesses   pattern.Index[witness]
}

func (c *classic) patterns() []string {
	patterns := []string{virtualTopics}
	for _, d := range c.ruled() {
		patterns = append(patterns, d.pattern)
		patterns = append(patterns, withoutPrefixes(d.pattern)...)
	}
	patterns = slices.DeleteFunc(patterns, func(p string) bool { return p == "" })
	origins := slices.Clone(patterns)
	for name := range c.declared.byName {
		origins = append(origins, name)
	}
	for _, origin := range origins { // the readers of DLQ.NAME depend on the rules for NAME
		if p := patternOf(strings.Split(command.DeadLetterPrefix+origin, ".")); p != "" {
			patterns = append(patterns, p)
		}
	}
	return append(patterns, expiredQueue)
}

// ruled returns the destinations of all entries and hints.
func (c *classic) ruled() []destination {
	all := slices.Clone(c.hints)
	for _, x := range c.access.entries {
		all = append(all, x.destination)
	}
	for _, x := range c.entries {
		all = append(all, x.destinations...)
	}
	return all
}

func (*classic) owns(string) bool { return false }

// management is empty, because JMX and the web console have accounts of their own.
func (*classic) management() ruling { return ruling{} }
