"""What only Python programs do: lazy handlers, forks, signal handlers, garbage and unusual exceptions."""

import asyncio
import contextlib
import dataclasses
import functools
import logging
import pathlib
import pickle
import signal
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import nodes
import oncemq
from oncemq._connection import Connection
from proton.utils import BlockingConnection

WAIT = 120


def setUpModule():
    global cluster
    cluster = nodes.cluster(unittest.addModuleCleanup, 1)
    nodes.tolerate_silence(unittest.addModuleCleanup, WAIT)


def decorated(function):
    return functools.wraps(function)(lambda *arguments: function(*arguments))


def as_object(function):
    return type("Handler", (), {"__call__": lambda self, tx, message: function(tx, message)})()


class LanguageTest(unittest.TestCase):
    def setUp(self):
        self.client = self.enterContext(oncemq.connect(cluster.urls))
        self.queue = self._testMethodName
        self.out = self.queue + ".out"
        self.client.send(self.queue, "x")

    def take(self, queue=None):
        with oncemq.connect(cluster.urls) as client, client.transaction() as tx:
            return tx.receive(queue or self.queue, timeout=WAIT)

    def start_worker(self, handler):
        program = f"""import multiprocessing, os, signal
{handler}
with oncemq.connect(sys.argv[1]) as client:
    client.consume(sys.argv[2], handle)"""
        return nodes.python(self.addCleanup, program, cluster.urls, self.queue, self.out)

    def test_handler_that_cannot_run_is_refused_and_counts_no_failure(self):
        async def coroutine(tx, message):
            pass

        def generator(tx, message):
            yield

        async def async_generator(tx, message):
            yield

        lazy = [coroutine, generator, async_generator, contextlib.contextmanager(generator)]
        for disguise in [lambda f: f, functools.partial, decorated, as_object, lambda f: lambda tx, m: f(tx, m)]:
            for handler in map(disguise, lazy):
                self.assertRaisesRegex(TypeError, "async or yield", self.client.consume, self.queue, handler)
        unfit = [None, "handle", lambda m: None, lambda tx, m, *, db: None, decorated(lambda m: None)]
        unfit += [functools.partial(lambda tx, m: None, db=1), functools.wraps(lambda tx, m: None)(lambda m: None)]
        for handler in unfit:
            self.assertRaisesRegex(TypeError, "tx, message", self.client.consume, self.queue, handler)
        self.assertEqual(self.take().delivery_count, 0)

    def test_decorator_may_run_a_coroutine_and_add_arguments(self):
        async def handle(tx, message, address):
            tx.send(address, message.body)
            self.client.stop()

        self.client.consume(self.queue, functools.wraps(handle)(lambda tx, m: asyncio.run(handle(tx, m, self.out))))
        self.assertEqual(self.take(self.out).body, "x")

    def test_decorator_that_takes_any_arguments_may_add_its_own(self):
        def handle(tx, message, client):
            client.stop()

        self.client.consume(self.queue, functools.wraps(handle)(lambda *arguments: handle(*arguments, self.client)))
        self.assertEqual(cluster.depth(self.queue), 0)

    def test_exception_that_is_false_and_has_no_text_rolls_back(self):
        class Errors(Exception):
            def __len__(self):
                return 0

            def __repr__(self):
                return self.missing

        with self.assertRaises(Errors), self.client.transaction() as tx:
            tx.receive(self.queue)
            raise Errors
        self.assertEqual(cluster.depth(self.queue), 1)
        self.assertEqual(self.take().delivery_count, 1)

    def test_own_exception_counts_a_failure_whatever_its_cause(self):
        with self.assertRaises(RuntimeError), self.client.transaction() as tx:
            tx.receive(self.queue)
            raise RuntimeError from oncemq.Unavailable()
        self.assertEqual(self.take().delivery_count, 1)

    def test_empty_address_is_refused_and_a_value_error(self):
        for kind in (oncemq.Refused, ValueError):
            with self.client.transaction() as tx, self.assertRaises(kind):
                tx.receive("")

    def test_message_is_rebuilt_from_its_fields(self):
        message = self.take()
        for fields in (dataclasses.asdict(message), vars(message)):
            self.assertEqual(vars(oncemq.Message(**fields)), vars(message))
        self.assertIsNone(dataclasses.replace(message).address)

    def test_message_that_an_earlier_release_has_pickled_is_still_split_into_parts(self):
        message = pickle.loads(pathlib.Path(__file__).with_name("received-by-v0.6.0.pickle").read_bytes())
        with self.client.transaction() as tx:
            tx.send(self.queue + ".parts", message)
            tx.send(self.queue + ".parts", message)
        self.assertEqual([part.body for part in self.client.browse(self.queue + ".parts")], ["x", "x"])

    def test_program_may_keep_its_own_values_under_the_names_of_properties(self):
        message = self.take()
        created = message.timestamp
        message.timestamp = 1.5
        message.dead_letter = True
        rebuilt = oncemq.Message(**vars(message))
        self.assertEqual((rebuilt.timestamp, rebuilt.dead_letter), (1.5, True))
        self.client.send(self.queue, rebuilt)
        self.assertEqual(self.take().timestamp, created)

    def test_reject_spares_the_other_messages_of_a_handler(self):
        def handle(tx, message):
            tx.receive(self.queue)
            self.client.stop()
            raise oncemq.Reject

        self.client.send(self.queue, "innocent")
        with self.assertLogs("oncemq"):
            self.client.consume(self.queue, handle)
        self.assertEqual((self.take("DLQ." + self.queue).body, self.take().body), ("x", "innocent"))

    def test_bad_argument_leaves_the_transaction_as_it_was(self):
        with self.client.transaction() as tx:
            tx.receive(self.queue)
            self.assertRaises(TypeError, tx.send, self.out, object())
            self.assertRaises(TypeError, tx.receive, 5)
            self.assertRaises(ValueError, tx.receive, self.queue + "\0other", timeout=0)
            tx.send(self.out, "good")
        self.assertEqual((cluster.depth(self.queue), cluster.depth(self.out)), (0, 1))

    def test_message_that_python_cannot_hold_becomes_a_dead_letter(self):
        connection = BlockingConnection(cluster.urls)
        self.addCleanup(connection.close)
        link = connection.create_sender(self.out).link
        delivery = link.delivery("1")
        link.stream(b"\0\x53\x77\xc1\x03\x02\x45\x40")  # a map whose key is a list
        link.advance()
        connection.wait(lambda: delivery.settled)
        self.client.send(self.out, "readable")
        with self.assertLogs("oncemq", "ERROR"):
            self.assertEqual(self.take(self.out).body, "readable")
        self.assertIn("cannot decode", cluster.run("msg", "peek", "DLQ." + self.out, "-o", "json"))

    def test_forgotten_transaction_and_client_let_go(self):
        before = set(threading.enumerate())
        client = oncemq.connect(cluster.urls)
        (thread,) = set(threading.enumerate()) - before
        client.transaction().receive(self.queue)
        self.assertEqual(self.take().delivery_count, 0)
        del client
        thread.join(WAIT)
        self.assertFalse(thread.is_alive())

    def test_threads_that_race_with_the_commit_are_stored_or_refused(self):
        def send(n):
            if n == 100:
                tx.commit()
            try:
                tx.send(self.out, str(n))
            except oncemq.Error:
                return 0
            return 1

        tx = self.client.transaction()
        with ThreadPoolExecutor(8) as pool:
            added = sum(pool.map(send, range(200)))
        self.assertEqual(cluster.depth(self.out), added)

    def signal_during(self, method, handler):
        """Send the main thread a signal when a connection next calls the method."""
        original = getattr(Connection, method)

        def signalling(*arguments):
            patch.stop()
            signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
            return original(*arguments)

        self.addCleanup(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, handler))
        patch = mock.patch.object(Connection, method, signalling)
        patch.start()

    def test_signal_handler_may_use_the_client_and_the_waiting_transaction(self):
        def leave(number, frame):
            tx.commit()
            self.client.send(self.queue, "goodbye")
            self.client.close()

        tx = self.client.transaction()
        tx.receive(self.queue)
        self.signal_during("receive", leave)
        self.assertIsNone(tx.receive(self.out))
        self.assertEqual(self.take().body, "goodbye")

    def test_ctrl_c_ends_the_wait_for_a_full_queue(self):
        cluster.run("policy", "set", self.out, "max-messages=1", "when-full=hold")
        self.client.send(self.out, "fills it")
        tx = self.client.transaction()
        tx.send(self.out, tx.receive(self.queue))
        self.signal_during("stage", signal.default_int_handler)
        self.assertRaises(KeyboardInterrupt, tx.commit, timeout=3600)
        self.assertRaises(oncemq.RolledBack, tx.commit)
        self.assertEqual(self.take().delivery_count, 0)

    def test_log_lines_come_from_the_calling_thread(self):
        with self.assertLogs("oncemq", logging.INFO) as logs:
            self.take()
        self.assertEqual({record.thread for record in logs.records}, {threading.get_ident()})

    def test_child_cannot_use_or_end_its_parents_transaction(self):
        worker = self.start_worker("""def handle(tx, message):
    tx.send(sys.argv[3], "once")
    client.stop()
    for action in [sys.exit, bool, tx.commit, tx.rollback, lambda: tx.send(sys.argv[3], "child"), lambda: 1 / 0]:
        if not os.fork():
            sys.excepthook = lambda kind, error, traceback: print(error)
            return action()
        os.wait()""")
        self.assertEqual(worker.wait(WAIT), 0)
        self.assertEqual(worker.stdout.read().count("belongs to the parent process"), 4)
        self.assertEqual((cluster.depth(self.queue), cluster.depth(self.out)), (0, 1))

    def test_child_can_be_terminated(self):
        worker = self.start_worker("""def handle(tx, message):
    child = multiprocessing.get_context("fork").Process(target=os.read, args=(os.dup(0), 1))
    child.start()
    child.terminate()
    child.join()
    sys.exit(-child.exitcode)""")
        self.assertEqual(worker.wait(WAIT), signal.SIGTERM)
