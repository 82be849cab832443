"""An exception at every line, as from a signal handler.

Most tests turn one message into two copies. Each is repeated until every line that it runs has raised. The kinds
of exception take turns. The long form covers more calls, and each line raises each kind, for more of its callers.
"""

import asyncio
import contextlib
import faulthandler
import itertools
import linecache
import logging
import os
import signal
import sys
import threading
import unittest
from unittest import mock

import nodes
import oncemq.aio
from oncemq._amqp import frames as amqp
from oncemq._pool import Job
from oncemq._transaction_state import TransactionState
from oncemq._wire import Wire

WAIT = 120
KINDS = [KeyboardInterrupt, SystemExit, TimeoutError]
PACKAGE = (os.path.dirname(oncemq.__file__),)
ENGINE = os.path.join(PACKAGE[0], "_amqp")


def setUpModule():
    global cluster
    cluster = nodes.cluster(unittest.addModuleCleanup, 1)
    nodes.tolerate_silence(unittest.addModuleCleanup, WAIT)
    logging.getLogger("oncemq").addHandler(logging.NullHandler())


def stack(frame):
    while frame:
        yield frame
        frame = frame.f_back


def commits(commit):
    try:
        commit()
    except oncemq.RolledBack:
        return False
    return True


class Trap:
    """Raises error at the first place that is not in visited, and adds that place. depth frames make a place."""

    def __init__(self, error, visited, depth):
        self.error = error
        self.place = None
        self.ran_engine = False
        self._visited = visited
        self._depth = depth

    def call(self, function, *arguments):
        sys.settrace(self.enter)
        try:
            return function(*arguments)
        finally:
            sys.settrace(None)

    def enter(self, frame, event, argument):
        file = frame.f_code.co_filename
        self.ran_engine |= file.startswith(ENGINE)
        return self._step if file.startswith(PACKAGE) else None

    def _step(self, frame, event, argument):
        if event != "line":
            return self._step
        place = tuple((each.f_code.co_qualname, each.f_lineno) for each in itertools.islice(stack(frame), self._depth))
        if place in self._visited:
            return self._step
        line = linecache.getline(frame.f_code.co_filename, frame.f_lineno)
        if isinstance(self.error, Exception) and "handler()" in line:
            return self._step  # it would be the handler's own error, which consume logs
        # Python discards an exception in a finalizer or a weak reference's callback.
        if any(each.f_code.co_name in ("__del__", "wake") for each in stack(frame)):
            return None
        self._visited.add(place)
        self.place = place
        self.spring()
        sys.settrace(None)

    def spring(self):
        raise self.error


class Sweep(unittest.TestCase):
    def setUp(self):
        self.observer = self.enterContext(oncemq.connect(cluster.urls))
        self.client = self.enterContext(oncemq.connect(cluster.urls))
        self.queue = self._testMethodName
        self.addCleanup(faulthandler.cancel_dump_traceback_later)

    def sweep(self, scenario, kinds=KINDS, depth=None):
        depth = depth if nodes.LONG else 1  # the fast form raises once at each line, whoever has called it
        for turns in [[kind] for kind in kinds] if nodes.NIGHTLY else [kinds]:
            visited = set()
            for kind in itertools.cycle(turns):
                faulthandler.dump_traceback_later(2 * WAIT, exit=True)  # shows where a deadlock is
                self.trap = Trap(kind(), visited, depth)
                try:
                    scenario()
                except Exception as error:
                    error.add_note(f"after {kind.__name__} at {self.trap.place}")
                    raise
                if not self.trap.place:
                    break
            self.assertGreater(len(visited), 5)
        print(len(visited), "places", end=" ", file=sys.stderr)

    def begin(self):
        self.client.send(self.queue, "original")
        tx = self.client.transaction()
        self.copy(tx, tx.receive(self.queue, timeout=WAIT))
        return tx

    def copy(self, tx, message):
        tx.send(self.queue, "copy")
        tx.send(self.queue, "copy")

    def outcome(self, tx):
        """Return whether tx is committed, by its own account and by its ID's."""
        committed = commits(tx.commit)
        self.assertEqual(bool(tx.id) and self.observer.resolve(tx.id) is oncemq.Outcome.COMMITTED, committed)
        return committed

    def expect(self, *choices):
        """Empty the queue, whose bodies must be one of the choices."""
        least = min(map(len, choices))
        found = []
        with self.observer.transaction() as tx:
            while message := tx.receive(self.queue, timeout=WAIT if len(found) < least else 0):
                found.append(message)
        self.assertIn([message.body for message in found], choices)

    def expect_outcome(self, tx):
        self.expect(["copy", "copy"] if self.outcome(tx) else ["original"])

    def tearDown(self):
        self.assertEqual(cluster.depth(self.queue), 0)


class ApplicationThreadTest(Sweep):
    def setUp(self):
        super().setUp()
        # On a busy machine, an interrupted commit could otherwise take effect after its queue has been checked.
        self.enterContext(mock.patch("oncemq._pool._GRACE", WAIT))

    def interrupt(self, function, *arguments):
        """Call function under the trap, whose exception must come out. Return whether there was one."""
        caught = None
        try:
            self.trap.call(function, *arguments)
        except type(self.trap.error) as error:
            caught = error.with_traceback(None)
        self.assertIs(caught, self.trap.place and self.trap.error)
        self.assertFalse(self.trap.ran_engine)
        return bool(caught)

    def test_commit(self):
        def scenario():
            tx = self.begin()
            self.interrupt(tx.commit)
            self.expect_outcome(tx)

        cluster.run("policy", "set", self.queue, "max-failures=1")
        self.sweep(scenario)

    @nodes.long_only
    def test_commit_that_is_staged_is_withdrawn_without_a_failure(self):
        cluster.run("policy", "set", self.queue, "max-failures=1")
        tx = self.begin()
        with mock.patch.object(Job, "interrupted", lambda job: bool(tx.id)):
            self.assertFalse(self.outcome(tx))
        self.expect(["original"])

    @nodes.long_only
    def test_commit_of_sends_alone(self):
        def scenario():
            tx = self.client.transaction()
            self.copy(tx, None)
            self.interrupt(tx.commit)
            self.expect(["copy", "copy"] if self.outcome(tx) else [])

        self.sweep(scenario)

    @nodes.long_only
    def test_send_of_the_client(self):
        def scenario():
            interrupted = self.interrupt(self.client.send, self.queue, "x")
            self.expect(["x"], [] if interrupted else ["x"])

        self.sweep(scenario, depth=None if nodes.NIGHTLY else 2)

    @nodes.long_only
    def test_send_adds_nothing(self):
        def scenario():
            with self.client.transaction() as tx:
                tx.send(self.queue, "first")
                interrupted = self.interrupt(tx.send, self.queue, "second")
            self.expect(["first"] if interrupted else ["first", "second"])

        self.sweep(scenario, depth=None)

    def test_receive_takes_nothing(self):
        def scenario():
            self.client.send(self.queue, "original")
            with self.client.transaction() as tx:
                interrupted = self.interrupt(tx.receive, self.queue)
            self.expect(["original"] if interrupted else [])

        cluster.run("policy", "set", self.queue, "max-failures=1")
        self.sweep(scenario)

    @nodes.long_only
    def test_batch_takes_nothing(self):
        def scenario():
            with self.client.transaction() as tx:
                self.copy(tx, None)
            with self.client.transaction() as tx:
                interrupted = self.interrupt(tx.receive_batch, self.queue, 5)
            self.expect(["copy", "copy"] if interrupted else [])

        cluster.run("policy", "set", self.queue, "max-failures=1")
        self.sweep(scenario)

    @nodes.long_only
    def test_send_that_meets_a_commit_at_any_line_is_stored_or_refused(self):
        def scenario():
            tx = self.client.transaction()
            self.trap.spring = tx.commit
            expected = []
            with contextlib.suppress(oncemq.Error):
                self.trap.call(tx.send, self.queue, "x")
                expected = ["x"]
            tx.commit()
            self.expect(expected)

        self.sweep(scenario, [KeyboardInterrupt], depth=1)

    def test_receive_that_a_commit_overtakes_takes_nothing(self):
        def commit_first(state, ticket):
            if not state.ending:
                tx.commit()
            return claim(state, ticket)

        claim = TransactionState.claim
        self.client.send(self.queue, "original")
        tx = self.client.transaction()
        with mock.patch.object(TransactionState, "claim", commit_first):
            self.assertIsNone(tx.receive(self.queue))
        self.expect(["original"])

    @nodes.long_only
    def test_rollback(self):
        def scenario():
            tx = self.begin()
            self.interrupt(tx.rollback)
            tx.rollback()
            self.expect(["original"])

        self.sweep(scenario)

    @nodes.long_only
    def test_block_that_returns(self):
        def block():
            with self.client.transaction() as tx:
                self.copy(tx, tx.receive(self.queue))

        def scenario():
            self.client.send(self.queue, "original")
            interrupted = self.interrupt(block)
            self.expect(["copy", "copy"], ["original"] if interrupted else ["copy", "copy"])

        self.sweep(scenario, depth=None if nodes.NIGHTLY else 2)

    @nodes.long_only
    def test_block_that_raises(self):
        def scenario():
            self.interrupt(self.begin().__exit__, KeyError, KeyError(), None)
            self.expect(["original"])

        self.sweep(scenario)

    @nodes.long_only
    def test_block_that_swallows_the_interruption_of_its_commit(self):
        def scenario():
            expected = ["original"]
            with contextlib.suppress(oncemq.RolledBack):
                with self.begin() as tx:
                    self.interrupt(tx.commit)
                expected = ["copy", "copy"]
            self.expect(expected)

        self.sweep(scenario)

    @nodes.long_only
    def test_resolve(self):
        def scenario():
            with contextlib.suppress(oncemq.OutcomeExpired):
                self.interrupt(self.client.resolve, "0" * 31 + "1/1")
            self.assertIs(self.client.resolve(tx.id), oncemq.Outcome.COMMITTED)

        tx = self.begin()
        self.expect_outcome(tx)
        self.sweep(scenario)

    def test_consume(self):
        def scenario():
            def handle(tx, message):
                trace = sys.gettrace()
                sys.settrace(None)  # an Exception in here would be the handler's own
                handled.append(tx)
                self.copy(tx, message)
                client.stop()
                sys.settrace(trace)

            handled = []
            self.client.send(self.queue, "original")
            with oncemq.connect(cluster.urls) as client:
                self.interrupt(client.consume, self.queue, handle)
                self.assertEqual(signal.getsignal(signal.SIGTERM), signal.SIG_DFL)
                self.expect(["copy", "copy"] if handled and self.outcome(handled[0]) else ["original"])

        # The end of consume would let the broker forget the outcomes that this compares.
        self.enterContext(mock.patch("oncemq._connection.Connection.close_token", return_value=False))
        self.sweep(scenario, depth=None if nodes.NIGHTLY else 2)

    def test_broker_keeps_the_outcome_of_a_workers_interrupted_commit(self):
        async def interrupted(state, job, *rest):
            await commit(state, job, *rest)
            ids.append(state.id)
            signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
            await oncemq._driver.sleep(WAIT, job.interrupted)

        ids = []
        commit = TransactionState.commit
        self.addCleanup(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, signal.default_int_handler))
        for prefetch in (1, 5):
            self.observer.send(self.queue, "original")
            with mock.patch.object(TransactionState, "commit", interrupted), self.assertRaises(KeyboardInterrupt):
                self.client.consume(self.queue, lambda tx, message: None, prefetch=prefetch)
            self.assertIs(self.observer.resolve(ids.pop()), oncemq.Outcome.COMMITTED)

    @nodes.long_only
    def test_consume_with_prefetch(self):
        def scenario():
            def handle(tx, message):
                handled[message.body] = tx
                client._core.stopping = message.body == "c"

            handled = {}
            with self.client.transaction() as tx:
                for body in "abcd":
                    tx.send(self.queue, body)
            with oncemq.connect(cluster.urls) as client:
                self.interrupt(lambda: client.consume(self.queue, handle, prefetch=5))
                self.expect([body for body in "abcd" if body not in handled or not commits(handled[body].commit)])

        self.enterContext(mock.patch("oncemq._prefetch._SLOW", WAIT))
        self.sweep(scenario, [KeyboardInterrupt], depth=2)

    def test_close(self):
        def scenario():
            self.client = oncemq.connect(cluster.urls)
            tx = self.begin()
            self.client.transaction().commit()  # leaves a free session
            threads = [runner.driver.thread for runner in self.client._core.pool.runners]
            self.interrupt(self.client.__exit__)
            self.client.close()
            tx.commit()
            self.expect(["copy", "copy"])
            for thread in threads:
                thread.join()

        self.sweep(scenario)


class ConnectionThreadTest(Sweep):
    """No signal handler runs on this thread, but memory can run out on it, and gevent makes it a greenlet."""

    def test_commit_writes_nothing_after_the_exception(self):
        commit = TransactionState.commit
        write = Wire.write

        async def trapped(*arguments):
            sys.settrace(self.trap.enter)
            try:
                await commit(*arguments)
            finally:
                sys.settrace(None)

        def watch(wire, frames):
            if self.trap.place and wire is self.wire and frames != amqp.frame(amqp.CLOSE):
                late.append(frames)
            return write(wire, frames)

        def scenario():
            self.wire = None
            tx = self.begin()
            self.wire = tx._core.borrowed._runner.session.connection.wire
            with mock.patch.object(TransactionState, "commit", trapped), contextlib.suppress(type(self.trap.error)):
                tx.commit()
            self.expect_outcome(tx)
            self.assertEqual(late, [])

        late = []
        self.enterContext(mock.patch.object(Wire, "write", watch))
        self.sweep(scenario, [MemoryError, KeyboardInterrupt], depth=3 if nodes.NIGHTLY else 1)


@nodes.long_only
class EventLoopTest(Sweep):
    """With asyncio, the engine and its driver run on the thread that signals interrupt."""

    def setUp(self):
        super().setUp()
        self.enterContext(mock.patch("oncemq._pool._GRACE", WAIT))
        self.loop = self.enterContext(contextlib.closing(asyncio.new_event_loop()))
        self.loop.set_exception_handler(lambda loop, context: None)
        self.finish = self.loop.run_until_complete
        self.client = oncemq.aio.connect(cluster.urls)
        self.addCleanup(lambda: self.finish(self.client.close()))

    def interrupt(self, call):
        """Run the call under the trap, and then cancel it as asyncio.run does. Return whether it has succeeded."""
        task = self.loop.create_task(call)
        task.add_done_callback(lambda task: self.loop.stop())
        with contextlib.suppress(type(self.trap.error)):
            self.trap.call(self.loop.run_forever)
        task.cancel()
        ended = self.loop.create_task(asyncio.wait([task]))
        while not ended.done():
            with contextlib.suppress(type(self.trap.error)):
                self.loop.stop()  # after one round
                self.loop.run_forever()
        return not task.cancelled() and not task.exception()

    def test_commit_on_the_loop(self):
        def scenario():
            self.observer.send(self.queue, "original")
            tx = self.client.transaction()
            self.finish(tx.receive(self.queue))
            for _ in range(2):
                self.finish(tx.send(self.queue, "copy"))
            returned = self.interrupt(tx.commit())
            committed = commits(lambda: self.finish(tx.commit()))
            self.assertTrue(committed or not returned)
            self.assertEqual(bool(tx.id) and self.observer.resolve(tx.id) is oncemq.Outcome.COMMITTED, committed)
            self.expect(["copy", "copy"] if committed else ["original"])

        self.sweep(scenario, [KeyboardInterrupt, TimeoutError], depth=2)

    def test_receive_on_the_loop(self):
        def scenario():
            self.observer.send(self.queue, "original")
            tx = self.client.transaction()
            received = self.interrupt(tx.receive(self.queue))
            committed = commits(lambda: self.finish(tx.commit()))
            self.expect([] if received and committed else ["original"])

        self.sweep(scenario, [KeyboardInterrupt, TimeoutError], depth=1)
