"""What only asyncio programs do. test/guarantees/workers has the scenarios that all workers share."""

import asyncio
import contextlib
import inspect
import itertools
import signal
import socket
import threading
import unittest
from unittest import mock

import nodes
import oncemq.aio
from oncemq._connection import Connection
from oncemq._driver import ThreadDriver, sleep
from oncemq._transaction_state import TransactionState
from oncemq.testing import _free_address

WAIT = 120


def setUpModule():
    global cluster
    cluster = nodes.cluster(unittest.addModuleCleanup, 1)
    nodes.tolerate_silence(unittest.addModuleCleanup, WAIT)


async def cancel_at(job, owner, method, after, times=1):
    """Cancel the call while the connection's routine stands before or after the method."""
    reached = asyncio.Event()
    cancelled = asyncio.Event()
    original = getattr(owner, method)

    async def pausing(*arguments):
        result = await original(*arguments) if after else None
        reached.set()
        await sleep(WAIT, cancelled.is_set, poll=0.001)
        return result if after else await original(*arguments)

    with mock.patch.object(owner, method, pausing):
        task = asyncio.create_task(job)
        await reached.wait()
    for _ in range(times):
        task.cancel()
        await asyncio.sleep(0)
    cancelled.set()
    await asyncio.wait([task])
    assert task.cancelled()


class AsyncioTest(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        self.client = await self.enterAsyncContext(oncemq.aio.connect(cluster.urls, max_in_flight=4))
        self.queue = self._testMethodName
        cluster.run("policy", "set", self.queue, "max-failures=1")

    async def take_all(self, queue=None):
        async with self.client.transaction() as tx:
            return [message.body for message in await tx.receive_batch(queue or self.queue, 1000, timeout=WAIT)]

    def test_calls_are_those_of_the_blocking_interface(self):
        def calls(kind):
            return {
                name: [(each.name, each.kind, each.default) for each in inspect.signature(method).parameters.values()]
                for name, method in inspect.getmembers(kind, inspect.isfunction)
                if not name.startswith("_")
            }

        self.assertEqual(calls(oncemq.aio.Client), calls(oncemq.Client))
        self.assertEqual(calls(oncemq.aio.Transaction), calls(oncemq.Transaction))

    async def test_cancelled_commit_has_a_true_outcome_and_keeps_its_id(self):
        self.enterContext(mock.patch("oncemq._pool._GRACE", WAIT))
        places = [(TransactionState, "commit"), (Connection, "stage"), (Connection, "commit")]
        outcomes = set()
        for place, after, times in itertools.product(places, [False, True], [1, 3]):
            await self.client.send(self.queue, "original")
            tx = self.client.transaction()
            await tx.receive(self.queue)
            await tx.send(self.queue, "copy")
            await cancel_at(tx.commit(), *place, after, times)
            id = tx.id
            committed = False
            with contextlib.suppress(oncemq.RolledBack):
                await tx.commit()
                committed = True
            self.assertEqual(bool(id) and await self.client.resolve(id) is oncemq.Outcome.COMMITTED, committed)
            self.assertEqual(await self.take_all(), ["copy" if committed else "original"])
            outcomes.add(committed)
        self.assertEqual(outcomes, {False, True})

    async def test_commit_that_is_cancelled_without_an_answer_is_resolved_by_its_id(self):
        await self.client.send(self.queue, "first")
        tx = self.client.transaction()
        await tx.send(self.queue, "in doubt")
        commit = Connection.commit
        self.addCleanup(cluster.nodes[0].resume)
        with mock.patch.object(Connection, "commit", lambda *all: (cluster.nodes[0].pause(), commit(*all))[1]):
            await cancel_at(tx.commit(), Connection, "commit", after=False)
        with self.assertRaises(oncemq.OutcomeUnknown) as caught:
            await tx.commit(timeout=0.1)
        self.assertEqual(caught.exception.id, tx.id)
        cluster.nodes[0].resume()
        committed = await self.client.resolve(tx.id) is oncemq.Outcome.COMMITTED
        self.assertEqual(await self.take_all(), ["first", "in doubt"] if committed else ["first"])

    async def test_cancelled_receive_takes_nothing(self):
        for after, times in itertools.product([False, True], [1, 3]):
            await self.client.send(self.queue, "x")
            async with self.client.transaction() as tx:
                await cancel_at(tx.receive(self.queue), TransactionState, "receive", after, times)
            self.assertEqual(cluster.depth(self.queue), 1)
            self.assertEqual(await self.take_all(), ["x"])

    async def test_commit_that_overtakes_a_receive_consumes_nothing(self):
        await self.client.send(self.queue, "x")
        for cancel in (True, False):
            async with self.client.transaction() as tx:
                task = asyncio.create_task(tx.receive(self.queue))
                while not tx._core.state._received:
                    await asyncio.sleep(0)
                if cancel:
                    task.cancel()
            await asyncio.wait([task])
            self.assertTrue(task.cancelled() or task.result() is None)
        self.assertEqual(await self.take_all(), ["x"])

    async def test_message_that_is_taken_from_its_task_is_consumed_unread(self):
        async def take_and_cancel(task):
            await asyncio.wait([task])
            task.result()
            task.cancel()

        async def await_when_done(task):
            await asyncio.wait([task])
            await task

        for take in (lambda task: task, asyncio.gather, asyncio.shield, take_and_cancel, await_when_done):
            await self.client.send(self.queue, "x")
            async with self.client.transaction() as tx:
                await take(asyncio.create_task(tx.receive(self.queue)))
        self.assertEqual(cluster.depth(self.queue), 0)

    async def test_message_from_wait_for_is_consumed_unread(self):
        await self.client.send(self.queue, "x")
        async with self.client.transaction() as tx:
            await asyncio.wait_for(tx.receive(self.queue), WAIT)
            with self.assertRaises(TimeoutError):
                await asyncio.wait_for(tx.receive(self.queue), 0.01)
        self.assertEqual(cluster.depth(self.queue), 0)

    async def test_cancelled_consume_cancels_its_handlers_and_counts_no_failure(self):
        async def handle(tx, message):
            await tx.send(self.queue, "never")
            await together.wait()
            await asyncio.Future()

        together = asyncio.Barrier(3)
        for body in "ab":
            await self.client.send(self.queue, body)
        worker = asyncio.create_task(self.client.consume(self.queue, handle, concurrency=2))
        await together.wait()
        worker.cancel()
        with self.assertRaises(asyncio.CancelledError):
            await worker
        self.assertEqual(await self.take_all(), ["a", "b"])

    async def test_cancellation_of_something_else_is_the_handlers_failure(self):
        async def handle(tx, message):
            self.client.stop()
            other = asyncio.Future()
            other.cancel()
            await other

        await self.client.send(self.queue, "x")
        with self.assertLogs("oncemq", "ERROR"):
            await self.client.consume(self.queue, handle)
        self.assertEqual(await self.take_all("DLQ." + self.queue), ["x"])

    async def test_retry_later_from_a_task_group_counts_no_failure(self):
        async def later():
            raise oncemq.RetryLater

        await self.client.send(self.queue, "x")
        with self.assertRaises(ExceptionGroup):
            async with self.client.transaction() as tx, asyncio.TaskGroup() as group:
                await tx.receive(self.queue)
                group.create_task(later())
        self.assertEqual(await self.take_all(), ["x"])

    async def test_many_tasks_share_a_few_connections(self):
        await asyncio.gather(*(self.client.send(self.queue, oncemq.Message(n)) for n in range(300)))
        self.assertLessEqual(len(self.client._core.pool.runners), 4)
        self.assertEqual(sorted([message.body async for message in self.client.browse(self.queue)]), list(range(300)))

    async def test_commit_that_gets_no_turn_is_rolled_back(self):
        late = self.client.transaction()
        await late.send(self.queue, "late")
        async with contextlib.AsyncExitStack() as stack:
            for _ in range(4):
                await stack.enter_async_context(self.client._commits.take(WAIT))
            with self.assertRaisesRegex(oncemq.RolledBack, "max_in_flight"):
                await late.commit(timeout=0.01)
        with self.assertRaises(oncemq.RolledBack):
            await late.commit()

    async def test_requests_run_at_once_on_one_loop(self):
        service = asyncio.create_task(self.client.consume(self.queue, lambda tx, m: tx.reply(m, m.body * 2)))
        replies = await asyncio.gather(*(self.client.request(self.queue, str(n)) for n in range(20)))
        self.assertEqual([reply.body for reply in replies], [str(n) * 2 for n in range(20)])
        self.client.stop()
        await service

    async def test_calls_start_no_thread_and_leave_no_task(self):
        self.enterContext(mock.patch.object(threading.Thread, "start", side_effect=AssertionError))
        async with oncemq.aio.connect(cluster.urls, heartbeat_thread=False) as client:
            service = asyncio.create_task(client.consume(self.queue, lambda tx, m: tx.reply(m, "y"), concurrency=3))
            self.assertEqual((await client.request(self.queue, "x")).body, "y")
            client.stop()
            await service
            self.assertEqual(asyncio.all_tasks(), {asyncio.current_task()})

    async def test_slow_look_up_of_a_name_lets_the_loop_run(self):
        def look_up(host, port, type, flags=0):
            if flags:
                raise socket.gaierror
            asyncio.run_coroutine_threadsafe(asyncio.sleep(0), loop).result(WAIT)
            return addresses

        loop = asyncio.get_running_loop()
        both = (_free_address(), cluster.nodes[0].address)
        addresses = [socket.getaddrinfo(*each.split(":"), type=socket.SOCK_STREAM)[0] for each in both]
        with mock.patch("socket.getaddrinfo", look_up):
            async with oncemq.aio.connect("mq.invalid") as client:
                self.assertTrue(await client.is_connected(WAIT))

    async def test_loop_that_cannot_watch_sockets_gets_threads(self):
        self.enterContext(mock.patch("oncemq._loop.Suspending.driver", ThreadDriver))
        self.enterContext(mock.patch.object(asyncio.get_running_loop(), "add_reader", side_effect=NotImplementedError))
        async with oncemq.aio.connect(cluster.urls) as client:
            await client.send(self.queue, "x")
        self.assertEqual(cluster.depth(self.queue), 1)

    async def test_client_and_transaction_may_change_loops(self):
        await asyncio.to_thread(asyncio.run, self.client.send(self.queue, "x"))
        tx = self.client.transaction()
        await tx.receive(self.queue)
        await tx.send(self.queue, "y")
        await asyncio.to_thread(asyncio.run, tx.commit())
        other = oncemq.aio.connect(cluster.urls)
        tx = other.transaction()
        self.assertEqual((await asyncio.to_thread(asyncio.run, tx.receive(self.queue))).body, "y")
        await tx.commit()
        await other.close()
        self.assertEqual(cluster.depth(self.queue), 0)

    async def test_rollback_without_await_commits_nothing(self):
        async def handle(tx, message):
            await tx.send(self.queue, "never")
            tx.rollback().close()
            self.client.stop()

        await self.client.send(self.queue, "x")
        await self.client.consume(self.queue, handle)
        async with self.client.transaction() as tx:
            await handle(tx, None)
        tx = self.client.transaction()
        await handle(tx, None)
        with self.assertRaises(oncemq.RolledBack):
            await tx.commit()
        self.assertEqual(cluster.depth(self.queue), 0)
        self.assertEqual(await self.take_all(f"DLQ.{self.queue}"), ["x"])

    async def test_forgotten_transaction_of_a_closed_loop_lets_go(self):
        await self.client.send(self.queue, "x")
        other = oncemq.aio.connect(cluster.urls)
        self.addAsyncCleanup(other.close)
        tx = other.transaction()
        await asyncio.to_thread(asyncio.run, tx.receive(self.queue))
        del tx
        self.assertEqual(await self.take_all(), ["x"])

    async def exit_code_after_sigterm(self, main, run="asyncio.run(main())"):
        await self.client.send(self.queue, "x")
        program = f"""import asyncio, signal, oncemq.aio
oncemq._sigterm_tasks.GRACE = 0.01
async def handle(tx, message):
    signal.raise_signal(signal.SIGTERM)
async def main():
    async with oncemq.aio.connect(sys.argv[1]) as client:
        worker = asyncio.create_task(client.consume(sys.argv[2], handle))
        {main}
{run}"""
        code = nodes.python(self.addCleanup, program, cluster.urls, self.queue).wait(WAIT)
        self.assertEqual(cluster.depth(self.queue), 0)
        return code

    async def test_sigterm_ends_a_program_that_does_not_wait_for_its_worker(self):
        for main in ("await asyncio.Event().wait()", "while True: await asyncio.sleep(0.001)"):
            self.assertEqual(await self.exit_code_after_sigterm(main), -signal.SIGTERM)

    async def test_sigterm_lets_a_program_that_waits_for_its_worker_clean_up(self):
        # gather needs two turns of the loop to wake the main task, and a busy machine can stall the process in between.
        main = "oncemq._sigterm_tasks.GRACE = 2; await asyncio.gather(worker); await asyncio.sleep(2.3)"
        self.assertEqual(await self.exit_code_after_sigterm(main), 0)

    async def test_sigterm_ends_a_loop_without_a_main_task(self):
        run = "loop = asyncio.new_event_loop()\ntask = loop.create_task(main())\nloop.run_forever()"
        main = "await worker\n        await asyncio.Event().wait()"
        self.assertEqual(await self.exit_code_after_sigterm(main, run), -signal.SIGTERM)

    async def test_sigterm_stops_the_workers_of_every_client(self):
        async def handle(tx, message):
            signal.raise_signal(signal.SIGTERM)

        await self.client.send(self.queue, "x")
        async with oncemq.aio.connect(cluster.urls) as other, asyncio.timeout(WAIT):
            await asyncio.gather(self.client.consume(self.queue, handle), other.consume(self.queue, handle))
        self.assertEqual((cluster.depth(self.queue), signal.getsignal(signal.SIGTERM)), (0, signal.SIG_DFL))
