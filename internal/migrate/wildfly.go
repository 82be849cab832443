package migrate

import (
	"cmp"
	"net"
	"slices"
	"strings"
)

// This file rewrites the messaging subsystem of WildFly and JBoss into the elements of the broker that it embeds.

const (
	// The namespaces of all versions of the subsystem, and of its deployment descriptors, begin like this.
	subsystemSpace  = "urn:jboss:domain:messaging"
	deploymentSpace = "urn:jboss:messaging"
	// The rewritten settings have one of these namespaces.
	hornetQSpace = "urn:hornetq"
	wildFlySpace = "urn:jboss:domain:messaging-activemq"
	// appServer is the name of a configuration that has such settings.
	appServer = "application server"
)

// These tables describe the subsystem. Read only.
var (
	// sectionOf has the lists in which the broker keeps what the subsystem has directly in its server.
	sectionOf = map[string]string{
		"security-setting": "security-settings", "address-setting": "address-settings", "divert": "diverts",
		"bridge": "bridges", "queue": "queues",
	}
	// lists has the lists of HornetQ's subsystem whose items need rewriting.
	lists = []string{"jms-destinations", "core-queues", "acceptors", "connectors", "security-settings", "address-settings"}
	// settingGroups has the elements whose attributes are settings of the broker, with the element's name as a prefix.
	settingGroups = []string{"security", "cluster", "management", "journal", "transaction"}
	// permissionTypes has the broker's names for the attributes of a role, where they differ.
	permissionTypes = map[string]string{
		"create-durable-queue": "createDurableQueue", "delete-durable-queue": "deleteDurableQueue",
		"create-non-durable-queue": "createNonDurableQueue", "delete-non-durable-queue": "deleteNonDurableQueue",
		"create-address": "createAddress", "delete-address": "deleteAddress",
	}
)

// subsystemReader rewrites one messaging server.
type subsystemReader struct {
	r            *report
	config, root *element
	space        string
}

// adoptAppServer adds the settings of an application server's file to config. It returns false if the file has no
// messaging server.
func adoptAppServer(r *report, config, root *element) bool {
	candidates := []*element{root}
	if root.name == "server" {
		candidates = root.all("profile", "subsystem")
	}
	var servers, others []*element
	for _, subsystem := range candidates {
		if !strings.HasPrefix(subsystem.space, subsystemSpace) && !strings.HasPrefix(subsystem.space, deploymentSpace) {
			continue
		}
		r.track(subsystem)
		subsystem.taken = true
		if subsystem.space == subsystemSpace+":1.0" { // JBoss AS 7.0 has no element for the server
			servers = append(servers, subsystem)
			continue
		}
		servers = slices.Concat(servers, subsystem.all("server"), subsystem.all("hornetq-server"))
		others = append(others, subsystem.children...)
	}
	if len(servers) == 0 {
		return false
	}
	r.useSystemProperties(root)
	if root.name == "server" {
		r.note(Manual, root, "only its messaging subsystem is translated; all else stays in the application server")
	}
	server := servers[max(0, slices.IndexFunc(servers, func(e *element) bool {
		return cmp.Or(e.label(), "default") == "default"
	}))]
	s := subsystemReader{r: r, config: config, root: root, space: hornetQSpace}
	if server.name == "server" {
		s.space = wildFlySpace
	}
	config.name = appServer
	r.accept(server.peek("name"))
	for _, e := range slices.Concat(server.children, others) {
		if e != server && slices.Contains(servers, e) {
			r.leaveOut(Unsupported, e, "only one server is translated; for this one, remove the others from a copy")
		} else if !e.taken {
			s.adopt(e)
		}
	}
	return true
}

// useSystemProperties makes ${a,b} and ${env.NAME} work, and falls back on the properties that a file defines.
func (r *report) useSystemProperties(root *element) {
	given := r.property
	defined := map[string]string{}
	r.property = func(names string) (string, bool) {
		for name := range strings.SplitSeq(names, ",") {
			for _, spelling := range []string{names, name, strings.TrimPrefix(name, "env.")} {
				if value, ok := given(spelling); ok {
					return value, true
				}
			}
			if value, ok := defined[name]; ok {
				return value, true
			}
		}
		return "", false
	}
	quiet := newReport(r.property) // most properties have nothing to do with messaging
	for _, e := range root.all("system-properties", "property") {
		if value, ok := quiet.lookup(e.peek("value")); ok {
			defined[e.label()] = value
		}
	}
}

// addNew adds a child that notes show at the place of from.
func (e *element) addNew(from *element, name, text string) *element {
	child := &element{name: name, space: from.space, text: text, file: from.file, line: from.line}
	e.add(child)
	return child
}

func (s *subsystemReader) addTo(section string, e *element) {
	list := s.config.peek(section)
	if list == nil {
		list = s.config.addNew(e, section, "")
	}
	list.add(e)
}

func (s *subsystemReader) adopt(e *element) {
	e.space = s.space
	switch {
	case slices.Contains(lists, e.name):
		e.taken = true
		for _, child := range e.children {
			s.adopt(child)
		}
	case slices.Contains(settingGroups, e.name):
		e.taken = true
		for _, child := range e.children {
			if !strings.HasPrefix(child.name, "global-") && !strings.HasSuffix(child.name, "-directory") {
				child.name = e.name + "-" + child.name
			}
			s.adopt(child)
		}
	case e.name == "jms-queue" || e.name == "jms-topic":
		e.name = strings.TrimPrefix(e.name, "jms-")
		s.config.add(e)
	case strings.HasSuffix(e.name, "acceptor"):
		e.text = map[string]string{"in-vm-acceptor": "vm:", "http-acceptor": "http:"}[e.name]
		e.name = "acceptor"
		s.addTo("acceptors", e)
	case strings.HasSuffix(e.name, "connector"):
		e.text = s.connectorURL(e)
		s.addTo("connectors", e)
	case sectionOf[e.name] != "":
		s.rewriteMembers(e)
		s.addTo(sectionOf[e.name], e)
	default:
		s.config.add(e)
	}
}

// rewriteMembers rewrites the attributes and children of a rule, divert, bridge or queue.
func (s *subsystemReader) rewriteMembers(e *element) {
	for _, child := range slices.Clone(e.children) {
		switch {
		case child.name == "name" && strings.HasSuffix(e.name, "-setting"):
			child.name = "match"
		case child.name == "redelivery-multiplier":
			child.name = "redelivery-delay-multiplier"
		case child.name == "static-connectors" && child.isAttribute:
			for name := range strings.FieldsSeq(s.r.text(child)) {
				child.addNew(child, "connector-ref", name)
			}
		case child.name == "permission" && child.peek("roles") != nil: // spaces separate roles too
			roles := child.peek("roles")
			roles.text = strings.Join(strings.Fields(roles.text), ",")
		case child.name == "role":
			s.rewriteRole(e, child)
		}
	}
}

// rewriteRole gives a security setting a permission element for each one that role has.
func (s *subsystemReader) rewriteRole(setting, role *element) {
	name := s.r.required(role, "name")
	for _, flag := range role.children {
		kind := cmp.Or(permissionTypes[flag.name], flag.name)
		if slices.Contains(allPermissions, kind) && s.r.boolean(role.take(flag.name)) {
			permission := setting.addNew(role, "permission", "")
			permission.addNew(role, "type", kind).isAttribute = true
			permission.addNew(role, "roles", name)
		}
	}
	role.taken = true
}

// parameters returns those of a connector that matter here, as the query of a URL.
func parameters(e *element) string {
	query := "?"
	if e.peek("ssl-context") != nil {
		query += ";sslEnabled=true"
	}
	for _, param := range e.children {
		key, value := cmp.Or(param.peek("name"), param.peek("key")), param.peek("value")
		if key != nil && value != nil && slices.Contains([]string{"protocols", "ssl-enabled", "sslEnabled"}, key.text) {
			query += ";" + key.text + "=" + value.text
		}
	}
	return query
}

// connectorURL returns the URL of a connector that reaches another host over TCP, or the empty string.
func (s *subsystemReader) connectorURL(e *element) string {
	name := e.peek("socket-binding")
	if name == nil || e.name == "http-connector" {
		return ""
	}
	for _, binding := range s.root.all("socket-binding-group", "outbound-socket-binding") {
		to := binding.peek("remote-destination")
		if binding.label() != name.text || to.peek("host") == nil || to.peek("port") == nil {
			continue
		}
		if host, err := s.r.substitute(to.peek("host"), nil); err == nil {
			return "tcp://" + net.JoinHostPort(host, to.peek("port").text) + parameters(e)
		}
	}
	return ""
}
