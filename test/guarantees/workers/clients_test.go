package workers

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

// client is a column of the table.
type client struct {
	name string
	// program is the default name of its connections, for our own clients.
	program string
	// command returns the driver, not yet started.
	command       func(*testing.T) *exec.Cmd
	newRecognizer func() recognizer
	webSocket     bool
	// ours marks this project's clients. They must learn every outcome, and keep the order across a failover.
	ours bool
	// fastFrom is the lowest rank of the scenarios that the fast form runs with this client.
	fastFrom rank
	// guessesRollbacks means that a rollback counts as an unknown outcome in the scenarios that break connections.
	guessesRollbacks bool
	// guessesAfterOutage means the same, but only if the cluster loses its majority.
	guessesAfterOutage bool
	// resumes means that the client keeps its deliveries through a failover.
	resumes bool
	// redelivers means that the client repeats a failed message by itself, and rejects it at its own limit.
	redelivers bool
	// asksForHeartbeats means that the client's heartbeat option sets how often the node sends one.
	asksForHeartbeats bool
	// decodesText means that bytes with a textual content type become a string when they are received.
	decodesText bool
	// lazyHandlers are the driver's kinds of handler whose call does not run their code.
	lazyHandlers []string
	// reports has patterns for errors that this client promises to report, by scenario.
	reports map[string]string
	// lacks is the only way to leave a cell empty.
	lacks reasons
}

// feature is something that a scenario needs, and that a language, API or protocol may not have.
type feature int

const (
	_ feature = iota
	verdicts
	excuses
	errorTexts
	ownCommit
	cancellation
	threadExit
	lazyHandlers
	txObjects
	keepAlive
	noBuffer
	reattachment
	namesPerTopic
	boundedStop
	keepsProcess
	handlerPool

	// Only a stock client may lack the features from here on.
	leavesFrozenNodes
	brokerRetries
	ownAPI

	firstDuty = leavesFrozenNodes
)

// reasons says why a client lacks each feature.
type reasons map[feature]string

func (r reasons) and(more reasons) reasons {
	all := maps.Clone(r)
	maps.Copy(all, more)
	return all
}

func (c *client) has(f feature) bool { return c.lacks[f] == "" }

const (
	noCancellation = "Only a Go handler has a context that its worker can end."
	noLazyHandlers = "In Go and Java, calling a handler always runs its code."
	noEventLoop    = "Only a Node.js process ends because it has nothing to wait for."
)

var jmsLacks = reasons{
	excuses:       "In JMS, the program decides what a refused send means for its message.",
	cancellation:  noCancellation,
	lazyHandlers:  noLazyHandlers,
	txObjects:     "JMS has no transaction object: a late send belongs to the session's next transaction.",
	keepAlive:     "A JMS client sends no keep-alive, so a `tx-idle-timeout` that the operator has set applies.",
	noBuffer:      "A JMS consumer keeps the prefetch that its program has configured.",
	reattachment:  "In JMS, the program replaces a consumer that the broker has closed.",
	namesPerTopic: "JMS demands that the new subscription replaces the old one.",
	boundedStop:   "JMS has no worker to stop: `commit()` and `close()` wait for the program's own time-outs.",
	keepsProcess:  noEventLoop,
	handlerPool:   "In JMS, the program or its container calls the handlers.",
}

var stockLacks = jmsLacks.and(reasons{
	verdicts:   "A JMS transaction can only be committed or rolled back, and a rollback counts as a failure.",
	errorTexts: "A JMS rollback carries no text.",
	ownAPI:     "The manual promises this only for our own clients.",
})

var (
	goClient = &client{
		name: "go", command: goDriver, newRecognizer: newAMQP, ours: true, resumes: true, asksForHeartbeats: true,
		program: filepath.Base(os.Args[0]),
		lacks:   reasons{lazyHandlers: noLazyHandlers, keepsProcess: noEventLoop},
		reports: map[string]string{
			"held-target":    "waits to send to ..go_held_target_out",
			"deleted-target": "deleted",
			"lost-majority":  "no connection to a node with a majority",
		},
	}
	pythonClient = &client{
		name: "python", program: "driver.py", newRecognizer: newAMQP, ours: true, fastFrom: essential,
		command:      func(t *testing.T) *exec.Cmd { return cluster.Python(t, "driver.py") },
		lazyHandlers: []string{"generator", "asyncgenerator", "coroutine", "wrapped"},
		lacks:        reasons{cancellation: noCancellation, keepsProcess: noEventLoop},
		reports:      map[string]string{"failure": "Traceback"},
	}
	asyncioClient = &client{
		name: "asyncio", program: "driver_aio.py", newRecognizer: newAMQP, ours: true, fastFrom: universal,
		command:      func(t *testing.T) *exec.Cmd { return cluster.Python(t, "driver_aio.py") },
		lazyHandlers: []string{"generator", "asyncgenerator", "unawaited", "plain", "wrapped"},
		lacks:        pythonClient.lacks,
		reports:      pythonClient.reports,
	}
	nodeClient = npmPackage("node", "stomp", essential)
	qpidClient = &client{
		name: "qpid", command: stock(clients.Qpid), newRecognizer: newAMQP, fastFrom: beyond,
		guessesRollbacks: true, lacks: stockLacks,
	}
)

var allClients = []*client{
	goClient,
	pythonClient,
	asyncioClient,
	nodeClient,
	npmPackage("node-ws", "ws", beyond),
	jmsFactory("jms", "false", universal),
	jmsFactory("listener", "true", beyond),
	qpidClient,
	{
		name: "artemis", command: stock(clients.NewestArtemis), newRecognizer: newCore, fastFrom: beyond,
		lacks: stockLacks,
	},
	{
		name: "hornetq", command: stock(clients.NewestHornetQ), newRecognizer: newCore, fastFrom: beyond,
		lacks: stockLacks.and(reasons{leavesFrozenNodes: "HornetQ's client leaves its node only if a TCP connect fails."}),
	},
	{
		name: "openmq", command: stock(clients.NewestOpenMQ), newRecognizer: newOpenMQ, fastFrom: beyond,
		lacks: stockLacks,
	},
	{
		name: "activemq", command: stock(clients.NewestActiveMQ), newRecognizer: newOpenWire, fastFrom: beyond,
		redelivers: true, guessesAfterOutage: true,
		lacks: stockLacks.and(reasons{brokerRetries: "By default, ActiveMQ's client retries a message by itself."}),
	},
}

// npmPackage returns the column of our npm package with that scheme.
func npmPackage(name, scheme string, fastFrom rank) *client {
	webSocket := scheme == "ws"
	return &client{
		name: name, program: "driver.js", webSocket: webSocket, ours: true, fastFrom: fastFrom,
		newRecognizer: func() recognizer { return &stompRecognizer{webSocket: webSocket} },
		command:       func(t *testing.T) *exec.Cmd { return stomp.Node(t, "driver.js", scheme) },
		lazyHandlers:  []string{"generator", "asyncgenerator", "wrapped"},
		lacks:         reasons{cancellation: noCancellation, threadExit: "A JavaScript handler has no thread of its own."},
		reports:       map[string]string{"held-target": "takes no message now"},
	}
}

// jmsFactory returns a column of our JMS factory.
func jmsFactory(name, listener string, fastFrom rank) *client {
	return &client{
		name: name, command: layer(listener), newRecognizer: newAMQP, ours: true, fastFrom: fastFrom,
		program: "WorkerDriver", asksForHeartbeats: true, decodesText: true, lacks: jmsLacks,
	}
}

func goDriver(*testing.T) *exec.Cmd {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), goDriverVariable+"=1", "GORACE=halt_on_error=1")
	return cmd
}

// layer returns the driver of OncemQ's JMS factory.
func layer(listener string) func(*testing.T) *exec.Cmd {
	return func(t *testing.T) *exec.Cmd {
		const classes = "../../../jms/jakarta/target/classes"
		cluster.NeedSetup(t, classes)
		cmd := java(t, clients.Qpid, "-Dlayer=true", "-Dlistener="+listener)
		cmd.Env = append(os.Environ(), "CLASSPATH="+classes)
		return cmd
	}
}

// java returns the JMS driver. It compiles the driver first, so that no scenario waits for the compiler.
func java(t *testing.T, client string, options ...string) *exec.Cmd {
	if out, err := clients.Command(t, client, "--classpath").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return clients.Command(t, client, append(options, "WorkerDriver")...)
}

func stock(name string) func(*testing.T) *exec.Cmd {
	return func(t *testing.T) *exec.Cmd { return java(t, name) }
}
