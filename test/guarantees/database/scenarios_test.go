package database

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq"
)

// scenario is a row of the table. Each also ends with cell.finish.
type scenario struct {
	name, promise string
	play          func(*cell)
	lack          lack
	essential     bool
	longOnly      bool
}

const (
	conflict = "INSERT INTO customers VALUES (1)"
	outage   = "run SELECT * FROM missing"
)

// attempt is the steps of a handler's call.
type attempt = []string

var books = attempt{"book"}

var scenarios = slices.Concat(inboxScenarios, programScenarios)

var inboxScenarios = []scenario{
	// Repeats
	{
		name: "redelivery", essential: true, play: booked(attempt{"book", "then", "later"}, books),
		promise: "A message that comes again after the database's commit is skipped.",
	},
	{
		name: "race", essential: true, play: racesForRepeats,
		promise: "Four workers on two connections get each ID twice, and some attempts fail.",
	},
	{
		name: "other-body", essential: true, play: func(c *cell) { reusesAnID(c, func() { c.start(c.name, "") }) },
		promise: "Another body with a handled ID is a dead letter, whose step gets it handled once.",
	},
	// What the function does to its transaction
	{
		name: "failure", play: booked(attempt{"book", "fail"}, books),
		promise: "An error undoes the work, and the next attempt does it.",
	},
	{
		name: "bad-message", play: dies(0, attempt{"book", "run " + conflict}),
		promise: "A violated constraint counts failures, up to a dead letter.",
	},
	{
		name: "nested", play: blameless(attempt{"nest " + conflict, "book"}),
		promise: "An error in a nested transaction may be caught.",
	},
	{
		name: "swallowed", play: booked(attempt{"book", "try " + conflict}, books),
		promise: "A swallowed error that aborts the transaction does not pass for a commit.",
	},
	{
		name: "commit", lack: ownEnds, play: blameless(attempt{"book", "commit"}),
		promise: "The function may commit at its end.",
	},
	{
		name: "commit-go-on", lack: laterWork, play: blameless(attempt{"run SELECT 1", "commit", "book"}),
		promise: "It may go on after its commit.",
	},
	{
		name: "commit-close", lack: closes, essential: true, play: blameless(attempt{"book", "commit", "close"}),
		promise: "It may also close its connection then.",
	},
	{
		name: "close", lack: discards, play: dies(0, attempt{"book", "close"}),
		promise: "Work that it discards by closing its connection is not committed.",
	},
	{
		name: "with", lack: withBlocks, play: blameless(attempt{"with book, commit"}),
		promise: "It may work in `with db:`, which commits or closes or both.",
	},
	{
		name: "with-outage", lack: withBlocks, play: blameless(attempt{"with book, " + outage}, books),
		promise: "An outage in `with db:` counts no failure.",
	},
	{
		name: "with-failure", lack: withBlocks, play: booked(attempt{"with book, fail"}, books),
		promise: "Any other error there undoes the work, and the next attempt does it.",
	},
	{
		name: "commit-fail", lack: ownEnds, play: dies(1, attempt{"book", "commit", "fail"}, books),
		promise: "Work that fails after its own commit is neither repeated nor dropped.",
	},
	{
		name: "rollback-raise", lack: ownEnds,
		play:    blameless(attempt{"book", "try " + conflict, "rollback", "later"}, books),
		promise: "A rollback before an error is harmless.",
	},
	{
		name: "rollback-return", lack: ownEnds, play: bookedOrDead(attempt{"book", "rollback"}, books),
		promise: "Work that was rolled back does not pass for done.",
	},
	{
		name: "rollback-commit", lack: ownEnds, essential: true,
		play:    dies(0, attempt{"try " + conflict, "rollback", "book", "commit"}),
		promise: "Work that follows a rollback is refused.",
	},
	{
		name: "rollback-commit-raise", longOnly: true, lack: ownEnds,
		play:    dies(0, attempt{"try " + conflict, "rollback", "try {book}", "try COMMIT", "fail"}),
		promise: "So it is if the function ignores that, and then fails.",
	},
	{
		name: "raw-rollback", play: dies(0, attempt{"run ROLLBACK", "book", "try COMMIT"}),
		promise: "So it is after `ROLLBACK` as a statement.",
	},
	{
		name: "raw-rollback-error", longOnly: true,
		play:    dies(0, attempt{"run ROLLBACK", "try BEGIN", "try {book}", "try COMMIT", "try BEGIN", outage}),
		promise: "So it is in a new transaction, and before an error that would count no failure.",
	},
	{
		name: "rollback-string", play: diesInDoubt(attempt{"run ROLLBACK; {book}; COMMIT", "fail"}),
		promise: "Work in one string with `ROLLBACK` is not repeated, even if the inbox cannot refuse it.",
	},
	{
		name: "rollback-chain", lack: chains, play: diesInDoubt(attempt{"run ROLLBACK AND CHAIN", "book", "try COMMIT"}),
		promise: "Nor is work in the transaction that a rollback begins.",
	},
	{
		name: "rollback-retry", longOnly: true, play: booked(attempt{"run ROLLBACK", "run SELECT 1", "book"}, books),
		promise: "A refusal counts a failure, and the next attempt does the work.",
	},
	{
		name: "rollback-kill", longOnly: true, lack: ownEnds, play: isKilledAfter("rollback", "book", "commit"),
		promise: "Such work is not repeated if the process is killed right after its commit.",
	},
	{
		name: "raw-rollback-kill", longOnly: true,
		play:    isKilledAfter("run ROLLBACK", "book", "run COMMIT", "run ROLLBACK; {book}; COMMIT"),
		promise: "Nor if it is killed after `ROLLBACK` and `COMMIT` as statements.",
	},
	{
		name: "routine", lack: blocks, play: blameless(attempt{"run BEGIN NOT ATOMIC {book}; COMMIT; END"}),
		promise: "A routine on MariaDB may commit.",
	},
	{
		name: "routine-rollback", lack: blocks, play: staysBlocked,
		promise: "Work that it commits after its own rollback is not repeated, even after `dlq retry`.",
	},
	{
		name: "routine-kill", lack: routines, play: isKilledAfterARoutine("ROLLBACK; %s; COMMIT", 1),
		promise: "If the process is killed right after that call, the work is done again, as the manual warns.",
	},
	{
		name: "routine-harmless-kill", lack: routines, play: isKilledAfterARoutine(undoesOnError+"%s", 0),
		promise: "After a routine that cannot commit, a kill makes no dead letter.",
	},
	{
		name: "routine-handler", lack: routines, play: callsRoutinesWithHandlers,
		promise: "A routine may commit, and roll back after an error. The message then comes again.",
	},
	{
		name: "close-old-connections", lack: django, play: blameless(attempt{"tidy", "book", "tidy"}),
		promise: "The function may call Django's `close_old_connections`.",
	},
	{
		name: "tenant", lack: scopes, essential: true, play: worksForATenant,
		promise: "It may set a role and a search path that hide the inbox's table. Its deferred triggers keep them.",
	},
	{
		name: "session-schema", longOnly: true, lack: schemas, play: leavesItsSchema(),
		promise: "If a plain `SET search_path` or `USE` hides the table from later messages, no failure counts.",
	},
	{
		name: "session-commit", longOnly: true, lack: schemasAndOwnEnds, play: leavesItsSchema("commit"),
		promise: "Nor does one if the function then commits, and that message is consumed.",
	},
	{
		name: "session-failure", longOnly: true, lack: schemas, play: leavesItsSchema("reject"),
		promise: "Nor does one if the function then fails, which does not undo `USE`.",
	},
	{
		name: "session-role", longOnly: true, lack: roles, play: leavesItsRole,
		promise: "Nor does one after a plain `SET ROLE`.",
	},
	{
		name: "session-twin", longOnly: true, lack: schemas, play: findsAnotherTable,
		promise: "If the new schema has another inbox table, the worker goes on.",
	},
	{
		name: "session-inherited", longOnly: true, lack: sharedSessions, play: inheritsASession,
		promise: "Messages wait if another process has left its search path or role in the pooler.",
	},
	{
		name: "session-qualified", longOnly: true, lack: schemas, play: namesItsSchema,
		promise: "The worker goes on if the table's name has a schema, and waits while that table is missing.",
	},
	{
		name: "session-path", longOnly: true, lack: scopes, play: extendsItsPath,
		promise: "So it does if the new search path includes the table's schema.",
	},
	// Errors that are not the message's fault
	{
		name: "outage", play: blameless(attempt{"book", outage}, books),
		promise: "A missing table counts no failure.",
	},
	{
		name: "lost-connection", lack: servers, essential: true, play: losesItsConnection,
		promise: "Nor does a lost connection, which is replaced.",
	},
	{
		name: "pooler", lack: poolers, play: blameless(raises("26000"), raises("42P05"), raises("08P01"), books),
		promise: "Nor do a pooler's errors.",
	},
	{
		name: "group-order", play: keepsAGroupsOrder,
		promise: "Three workers keep the order of a group through an outage.",
	},
	// Identity
	{
		name: "no-id", play: hasNoID,
		promise: "A message without an ID is a dead letter.",
	},
	{
		name: "retry-queue", play: putsOff,
		promise: "A message that is put off twice, through an outbox and a retry queue, is handled.",
	},
	{
		name: "send-back", play: sendsBack,
		promise: "If it goes back past the outbox, it is a dead letter, and is not skipped.",
	},
	{
		name: "send-back-later", longOnly: true, play: sendsBackToARetryQueue,
		promise: "If it goes back that way to the retry queue that it came from, it is a dead letter.",
	},
	{
		name: "put-off-onward", essential: true, play: forwardsAndPutsOff,
		promise: "What the function sends is stored once, however its message is put off in between.",
	},
	{
		name: "put-off-plain", play: forwardsAndPutsOffWithoutAnInbox,
		promise: "So is what a handler without an inbox sends on.",
	},
	{
		name: "lost-send", essential: true, play: losesASend,
		promise: "If the function's send is rolled back after the database's commit, the message is a dead letter.",
	},
	{
		name: "shared-onward", essential: true, play: forwardsASharedQueue,
		promise: "Equal IDs are all handled if a worker sends them on from a shared dead-letter or expiry queue.",
	},
	{
		name: "dead-letter-onward", play: forwardsAroundADeadLetter,
		promise: "What the function sends for routed messages is stored once, also after `dlq retry`.",
	},
	{
		name: "send-to-retry", play: sendsToARetryQueue,
		promise: "A message for a retry queue is new work if the function sends it, and is not handled twice otherwise.",
	},
	{
		name: "split", play: splits,
		promise: "Each part of a message is handled, through an outbox or a transaction, even if they are equal.",
	},
	{
		name: "wildcard", play: readsAWildcard,
		promise: "Two topics of a wildcard may use one ID.",
	},
	{
		name: "wildcard-no-to", play: readsAWildcardWithoutTo,
		promise: "If their messages do not name the topic, the second is a dead letter.",
	},
	{
		name: "wildcard-onward", play: forwardsAWildcard,
		promise: "Both are handled if a worker sends them on to one queue.",
	},
	{
		name: "wildcard-blocked", longOnly: true, lack: ownEnds, play: blocksOneTopic,
		promise: "Unfinished work for one of them does not block the other.",
	},
	{
		name: "subscriptions", play: sharesAName,
		promise: "Two subscriptions may use one inbox name.",
	},
	{
		name: "routes", play: mergesRoutes,
		promise: "Two addresses that are routed to one queue may use one ID.",
	},
	{
		name: "routes-onward", longOnly: true, play: forwardsRoutes,
		promise: "Both are handled if a worker sends them on to one queue after the inbox's commit, even twice.",
	},
	{
		name: "routes-retry", play: sendsARoutedMessageToARetryQueue,
		promise: "A routed message that goes to a retry queue after that commit is not handled twice.",
	},
	{
		name: "dead-letter", play: retriesDeadLetters,
		promise: "A handled message is still recognized after `dlq retry`, in a queue or a subscription.",
	},
}

func booked(attempts ...attempt) func(*cell) {
	return func(c *cell) {
		c.start(c.name, "")
		c.send(c.name, c.owe(attempts...))
	}
}

// blameless is booked where any failure would make a dead letter.
func blameless(attempts ...attempt) func(*cell) {
	return func(c *cell) {
		c.limitFailures(1)
		booked(attempts...)(c)
	}
}

// dies expects a dead letter, and that many bookings.
func dies(bookings int, attempts ...attempt) func(*cell) {
	return func(c *cell) {
		c.start(c.name, "")
		c.send(c.name, c.owe(attempts...))
		c.owed[1] = bookings
		c.deadLetters = 1
	}
}

// diesInDoubt expects a dead letter. Python's inbox refuses the work, while with Go's it may be committed once.
func diesInDoubt(attempts ...attempt) func(*cell) {
	return func(c *cell) {
		dies(0, attempts...)(c)
		c.mayDie = c.way.isGo()
	}
}

// bookedOrDead leaves the outcome to the library: some refuse the steps, and for some the inbox cannot see them.
func bookedOrDead(attempts ...attempt) func(*cell) {
	return func(c *cell) {
		booked(attempts...)(c)
		c.mayDie = true
	}
}

func raises(state string) attempt {
	return attempt{"book", fmt.Sprintf("run DO $$ BEGIN RAISE SQLSTATE '%s'; END $$", state)}
}

// Each statement runs often enough for a driver to prepare it.
func racesForRepeats(c *cell) {
	c.concurrency = 4
	c.start(c.name, "")
	for n := range 12 {
		attempts := []attempt{{"run SELECT 1", "book"}}
		if n%3 == 0 {
			attempts = slices.Insert(attempts, 0, attempt{"book", "fail"})
		}
		m := c.owe(attempts...)
		m.ID = m.DuplicateID
		m.DuplicateID = ""
		c.send(c.name, m)
		c.send(c.name, m)
	}
}

func worksForATenant(c *cell) {
	must(c.site.db.Exec(strings.ReplaceAll(`CREATE ROLE {t}; CREATE SCHEMA AUTHORIZATION {t} CREATE TABLE own (n INT);
		CREATE FUNCTION {t}.audit() RETURNS trigger LANGUAGE plpgsql
			AS $$ BEGIN ASSERT current_user = '{t}'; PERFORM FROM own; RETURN NULL; END $$;
		CREATE CONSTRAINT TRIGGER audit AFTER INSERT ON {t}.own INITIALLY DEFERRED
			FOR EACH ROW EXECUTE FUNCTION {t}.audit()`, "{t}", c.name)))
	blameless(attempt{
		"book", "run SET LOCAL ROLE " + c.name, "run SET LOCAL search_path = " + c.name,
		"run INSERT INTO own VALUES (1)",
	})(c)
}

func staysBlocked(c *cell) {
	dies(1, attempt{"run BEGIN NOT ATOMIC ROLLBACK; {book}; COMMIT; END", outage})(c)
	c.retryDeadLetters(1)
}

const undoesOnError = "DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN ROLLBACK; RESIGNAL; END; "

// call returns the step that calls a new routine by way of another. In its body, %s books the next payment.
func (c *cell) call(body string) string {
	inner, outer := newName(), newName()
	book := fmt.Sprintf("INSERT INTO bookings (account, n) VALUES ('%s', %d)", c.name, len(c.owed)+1)
	must(c.site.db.Exec("CREATE PROCEDURE " + inner + "() BEGIN " + strings.ReplaceAll(body, "%s", book) + "; END"))
	must(c.site.db.Exec("CREATE PROCEDURE " + outer + "() CALL `" + inner + "`"))
	return "run CALL " + outer + "()"
}

func callsRoutinesWithHandlers(c *cell) {
	const ownTransaction = undoesOnError + "START TRANSACTION; %s; COMMIT"
	c.limitFailures(2)
	c.start(c.name, "")
	c.send(c.name, c.owe(attempt{"run CREATE TABLE " + newName() + " (n INT)", c.call(ownTransaction)}))
	c.send(c.name, c.owe(attempt{c.call("COMMIT; START TRANSACTION"), c.call(ownTransaction)}))
	c.send(c.name, c.owe(attempt{c.call(ownTransaction)}))
	waits := attempt{c.call(undoesOnError + "%s; DELETE FROM missing; COMMIT")}
	c.send(c.name, c.owe(waits, waits, attempt{c.call(undoesOnError + "%s; " + conflict + "; COMMIT")}, books))
}

func isKilledAfterARoutine(body string, repeats int) func(*cell) {
	return func(c *cell) {
		isKilledIn(attempt{"die-after " + c.call(body)})(c)
		c.repeats = repeats
		c.deadLetters = repeats // the second attempt lives to see the rollback
	}
}

// isKilledAfter has a process of its own play the steps, whatever their errors, and die. Another worker takes over.
func isKilledAfter(steps ...string) func(*cell) {
	return isKilledIn(attempt{"die " + strings.Join(steps, ", "), "book"})
}

func isKilledIn(steps attempt) func(*cell) {
	return func(c *cell) {
		victim := driverCommand(c.t, *release, c.way)
		victim.Stderr = c.t.Output()
		commands := must(victim.StdinPipe())
		check(victim.Start())
		defer time.AfterFunc(*patience, func() { _ = commands.Close() }).Stop()
		survivor := c.driver
		c.driver = newDriver(commands, strings.NewReader(""))
		c.driver.isVictim = true
		c.start(c.name, "")
		c.workers = nil
		c.send(c.name, c.owe(steps))
		want(c.t, "the victim's end", fmt.Sprint(victim.Wait()), "signal: killed")
		c.driver = survivor
		c.start(c.name, "")
	}
}

func losesItsConnection(c *cell) {
	kill := "run SELECT pg_terminate_backend(pg_backend_pid())"
	if c.way.isMySQLOrMariaDB() {
		kill = "run KILL CONNECTION_ID()"
	}
	blameless(attempt{"book", kill, "book"}, books)(c)
}

func keepsAGroupsOrder(c *cell) {
	c.limitFailures(1)
	c.concurrency = 3
	for _, attempts := range [][]attempt{{{outage}, {outage}, books}, {books}, {{outage}, books}, {books}} {
		m := c.owe(attempts...)
		m.GroupID = "customer"
		c.send(c.name, m)
	}
	c.start(c.name, "")
	c.settle()
	want(c.t, "the order", fmt.Sprint(c.booked()), "[1 2 3 4]")
}

func hasNoID(c *cell) {
	c.start(c.name, "")
	m := c.owe(books)
	m.DuplicateID = ""
	c.send(c.name, m)
	c.owed[1] = 0
	c.deadLetters = 1
}

// retryQueue returns a queue whose messages expire back into the cell's.
func retryQueue(c *cell) string {
	c.setPolicy(c.name+".wait", map[string]any{"default-ttl": 1, "expiry-address": c.name})
	return c.name + ".wait"
}

func putsOff(c *cell) {
	wait := retryQueue(c)
	blameless(attempt{"outbox " + wait}, attempt{"outbox " + wait}, books)(c)
}

func sendsBack(c *cell) {
	wait := retryQueue(c)
	dies(0, attempt{"outbox " + wait}, attempt{"send " + c.name}, books)(c)
	for _, verb := range []string{"send-same ", "send-rebuilt "} {
		c.send(c.name, c.owe(attempt{verb + c.name}, books))
		c.owed[len(c.owed)] = 0
		c.deadLetters++
	}
}

func sendsBackToARetryQueue(c *cell) {
	wait := retryQueue(c)
	dies(0, attempt{"outbox " + wait}, attempt{"send " + wait}, books)(c)
}

func forwardsAndPutsOff(c *cell) {
	c.start(c.name, "")
	c.start(c.name+"-audit", "")
	c.route(c.name+".routed", c.name)
	for _, address := range []string{c.name, retryQueue(c)} {
		for _, verb := range []string{"send ", "send-same ", "send-rebuilt "} {
			forward := c.forward()
			putOff := attempt{"skip", "then", verb + address}
			c.send(c.name+".routed", c.owe(attempt{forward, "later"}, putOff, putOff, attempt{forward, "book"}))
		}
		// Another client takes the message out, and sends a copy that has only its body and its ID.
		forward := c.forward()
		m := c.owe(attempt{forward, "reject"}, attempt{forward, "book"})
		c.send(c.name, m)
		c.await("it is a dead letter", func() bool { return c.dead() == 1 })
		dead, tx := c.receiver("DLQ."+c.name), must(c.session.Begin(c.ctx))
		check(tx.Accept(must(dead.Receive(c.ctx))))
		check(tx.Send(c.ctx, must(c.session.Sender(c.ctx, address)), m))
		check(tx.Commit(c.ctx))
		check(dead.Close(c.ctx))
	}
}

// forward returns the step that sends a message on as a new payment, outside the broker's transaction.
func (c *cell) forward() string {
	return fmt.Sprint("send-alone ", c.name, "-audit ", c.owe(books).Value)
}

func forwardsAndPutsOffWithoutAnInbox(c *cell) {
	c.start(c.name, "")
	c.start(c.name+"-audit", "")
	forward := c.forward()
	putOff := attempt{"skip", "then", forward, "send " + retryQueue(c)}
	c.send(c.name, c.owe(putOff, putOff, books))
}

func losesASend(c *cell) {
	dies(1, attempt{"book", "send " + c.name + "-audit", "then", "later"}, books)(c)
}

func forwardsASharedQueue(c *cell) {
	c.start(c.name, "")
	c.start(c.name+"-audit", "")
	for i := range 4 {
		queue, expires := fmt.Sprint(c.name, "-", i), i%2 == 0
		policy := map[string]any{"dead-letter-address": c.name}
		if expires {
			policy = map[string]any{"default-ttl": 1, "expiry-address": c.name}
		}
		c.setPolicy(queue, policy)
		forward := c.forward()
		m := c.owe(attempt{"skip", "then", forward, "later"}, attempt{"skip", "then", forward})
		m.DuplicateID = "order-4711"
		c.owed[len(c.owed)] = 0
		c.send(queue, m)
		if !expires {
			check(must(c.receiver(queue).Receive(c.ctx)).Reject(c.ctx, "no"))
		}
	}
}

func forwardsAroundADeadLetter(c *cell) {
	c.start(c.name, "")
	c.start(c.name+"-audit", "")
	for _, source := range []string{c.name + ".placed", c.name + ".paid"} {
		c.route(source, c.name)
		forward := c.forward()
		m := c.owe(attempt{forward, "reject"}, attempt{forward, "book"})
		m.DuplicateID = "order-4711"
		c.send(source, m)
	}
	c.retryDeadLetters(2)
}

func sendsToARetryQueue(c *cell) {
	wait := retryQueue(c)
	c.start(c.name, "")
	c.send(c.name, c.owe(attempt{"send " + wait}, books))
	c.send(c.name, c.owe(attempt{"book", "then", "send " + wait}, books))
	c.deadLetters = 1
}

func splits(c *cell) {
	parts := c.name + ".parts"
	c.start(parts, "")
	c.start(c.name, "")
	for i, verb := range []string{"outbox", "send", "send"} { // the last message has only an ID
		step := func(part *oncemq.Message) string { return fmt.Sprint(verb, " ", parts, " ", part.Value) }
		first := step(c.owe(books))
		second := step(c.owe(books))
		c.owed[len(c.owed)]++
		whole := c.owe(attempt{first, second, second, "book"})
		if i == 2 {
			whole.ID = whole.DuplicateID
			whole.DuplicateID = ""
		}
		c.send(c.name, whole)
	}
}

// sendTwoWithOneID sends two payments to the addresses that end in "placed" and "paid".
func sendTwoWithOneID(c *cell, prefix string, withTo bool, attempts ...attempt) {
	for _, event := range []string{"placed", "paid"} {
		m := c.owe(attempts...)
		m.DuplicateID = "order-4711"
		if withTo {
			m.To = prefix + c.name + "." + event
		}
		c.send(prefix+c.name+"."+event, m)
	}
}

var comesAgain = []attempt{{"book", "then", "later"}, books}

func readsAWildcard(c *cell) {
	c.start("topic://"+c.name+".#", "history")
	sendTwoWithOneID(c, "topic://", true, comesAgain...)
}

func readsAWildcardWithoutTo(c *cell) {
	c.start("topic://"+c.name+".#", "history")
	sendTwoWithOneID(c, "topic://", false, comesAgain...)
	c.owed[2] = 0
	c.deadLetters = 1
}

func forwardsAWildcard(c *cell) {
	c.start("topic://"+c.name+".#", "history")
	forwardTwoWithOneID(c, "topic://")
}

func forwardsRoutes(c *cell) {
	c.start(c.name, "")
	c.route(c.name+".placed", c.name)
	c.route(c.name+".paid", c.name)
	forwardTwoWithOneID(c, "")
}

// forwardTwoWithOneID has a worker send each on outside its transaction, and again at a second attempt.
func forwardTwoWithOneID(c *cell, prefix string) {
	c.start(c.name+"-audit", "")
	for _, event := range []string{"placed", "paid"} {
		forward := c.forward()
		m := c.owe(attempt{"book", "then", forward, "later"}, attempt{"book", "then", forward})
		m.DuplicateID = "order-4711"
		m.To = prefix + c.name + "." + event
		c.send(m.To, m)
	}
}

func sendsARoutedMessageToARetryQueue(c *cell) {
	wait := retryQueue(c)
	c.start(c.name, "")
	c.route(c.name+".placed", c.name)
	c.send(c.name+".placed", c.owe(attempt{"book", "then", "send " + wait}, books))
	c.deadLetters = 1
}

func blocksOneTopic(c *cell) {
	c.start("topic://"+c.name+".#", "history")
	for i, attempts := range [][]attempt{{{"book", "commit", "fail"}, books}, {books}} {
		m := c.owe(attempts...)
		m.DuplicateID = "order-4711"
		m.To = fmt.Sprint("topic://", c.name, ".", i)
		c.send(m.To, m)
	}
	c.deadLetters = 1
}

func sharesAName(c *cell) {
	topic := "topic://" + c.name
	c.start(topic, "billing")
	c.start(topic, "audit")
	c.send(topic, c.owe(comesAgain...))
	c.owed[1] = 2
}

func mergesRoutes(c *cell) {
	c.start(c.name, "")
	c.route(c.name+".placed", c.name)
	c.route(c.name+".paid", c.name)
	sendTwoWithOneID(c, "", false, comesAgain...)
}

// The broker's names for a dead letter's origin must match what the worker has taken from its own address.
func retriesDeadLetters(c *cell) {
	topic := "topic://" + c.name + ".news"
	c.start(topic, "billing")
	c.start(c.name, "")
	c.route(c.name+".routed", c.name)
	for _, address := range []string{topic, c.name, c.name + ".routed"} {
		c.send(address, c.owe(attempt{"book", "then", "reject"}, books))
	}
	c.retryDeadLetters(3)
}
