import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.XAConnection;
import jakarta.jms.XASession;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;

/**
 * A program that makes XA calls on two sessions, as a transaction manager would and in any other order. Each session
 * reads a queue of its own, and sends to both.
 */
final class XaProgram extends Program {
    private static final List<String> CALLS = List.of("start", "join", "resume", "end", "fail", "suspend", "prepare",
        "commit", "commit-one-phase", "rollback", "forget");
    /** The phases of a branch that is started and not decided. */
    private static final String UNDECIDED = "ended|failed|prepared";

    /** A branch. Its phase is what the successful calls imply. */
    private static final class Branch implements Xid {
        String name;
        int format;
        byte[] global;
        byte[] qualifier;
        String phase = "new";
        boolean worked;
        boolean joined;
        boolean commitTried;
        final Set<Worker> receivers = new HashSet<>();
        final Set<Worker> members = new HashSet<>();
        final List<Worker> suspended = new ArrayList<>();

        @Override
        public int getFormatId() {
            return format;
        }

        @Override
        public byte[] getGlobalTransactionId() {
            return global;
        }

        @Override
        public byte[] getBranchQualifier() {
            return qualifier;
        }
    }

    /** A session, with the branch that it is associated with or null. */
    private static final class Worker {
        String name;
        XAConnection connection;
        XASession session;
        XAResource resource;
        MessageProducer producer;
        Queue queue;
        MessageConsumer consumer;
        Branch branch;
        Branch lastBranch;
    }

    private final List<Worker> workers = new ArrayList<>();
    private final List<Branch> branches = new ArrayList<>();
    /** What has happened that can change a delivery count. */
    private final Set<String> history = new TreeSet<>();
    private Messages messages;
    private Session plain;
    private int illegalPercent;
    /** Whether ActiveMQ's client has applied the decision on one branch to the messages of a session's next. */
    private boolean crossed;

    XaProgram(Run run) {
        super(run);
    }

    static String codeName(int code) {
        return switch (code) {
            case XAException.XA_RBROLLBACK -> "XA_RBROLLBACK";
            case XAException.XAER_RMERR -> "XAER_RMERR";
            case XAException.XAER_NOTA -> "XAER_NOTA";
            case XAException.XAER_INVAL -> "XAER_INVAL";
            case XAException.XAER_PROTO -> "XAER_PROTO";
            case XAException.XAER_RMFAIL -> "XAER_RMFAIL";
            case XAException.XAER_DUPID -> "XAER_DUPID";
            default -> "XA code " + code;
        };
    }

    @Override
    void begin() throws JMSException {
        plain = own(run.vendor().shared(run.address()).createSession());
        messages = new Messages(run, plain);
        illegalPercent = dice.of(0, 8, 20);
        XAConnection first = connect();
        for (XAConnection connection : List.of(first, dice.percent(50) ? first : connect())) {
            Worker w = new Worker();
            w.name = "session" + (workers.size() + 1);
            w.connection = connection;
            w.queue = plain.createQueue(run.scope() + "q" + (workers.size() + 1));
            open(w);
            workers.add(w);
        }
        offer(20, this::call);
        offer(6, this::send);
        offer(6, this::receive);
        offer(1, this::recover);
        offer(1, this::reopen);
        offer(1, this::setTimeout);
    }

    private XAConnection connect() throws JMSException {
        String settings = run.vendor().settings(dice);
        XAConnection connection = own(run.vendor().xaFactory(run.address(), settings).createXAConnection());
        log.attempt("connect " + settings, connection::start);
        return connection;
    }

    private void open(Worker w) throws JMSException {
        w.session = w.connection.createXASession();
        w.resource = w.session.getXAResource();
        w.producer = w.session.createProducer(null);
        w.consumer = null;
        w.branch = null;
    }

    private Branch newBranch() {
        Branch b = new Branch();
        b.name = "branch" + (branches.size() + 1);
        b.format = dice.of(0, 1, 131_077, Integer.MAX_VALUE);
        byte[] name = (run.scope() + b.name).getBytes(StandardCharsets.US_ASCII);
        b.global = Arrays.copyOf(name, dice.of(name.length, 40, Xid.MAXGTRIDSIZE));
        b.qualifier = dice.bytes(dice.of(1, 8, Xid.MAXBQUALSIZE));
        branches.add(b);
        return b;
    }

    /** Returns the state of a branch as a session sees it. */
    private String state(Branch b, Worker w) {
        if (!b.phase.matches("ended|failed")) {
            return b.phase;
        }
        String prefix = b.phase.equals("failed") ? "failed-" : "";
        if (w.branch == b) {
            return prefix + "active";
        } else if (b.suspended.contains(w)) {
            return prefix + "suspended";
        } else if (workers.stream().anyMatch(other -> other.branch == b)) {
            return prefix + "active-elsewhere";
        }
        return b.suspended.isEmpty() ? b.phase : prefix + "suspended-elsewhere";
    }

    /** Returns the calls that XA allows. */
    private List<String> legal(Branch b, Worker w) {
        List<String> calls = switch (state(b, w)) {
            case "new" -> List.of("start");
            case "active" -> List.of("end", "end", "end", "end", "suspend", "fail");
            case "failed-active" -> List.of("end");
            case "suspended" -> List.of("resume");
            case "ended" -> List.of("prepare", "prepare", "commit-one-phase", "rollback", "join");
            case "failed" -> List.of("rollback");
            case "prepared" -> List.of("commit", "commit", "rollback");
            default -> List.of();
        };
        return w.branch == null || w.branch == b ? calls : List.of();
    }

    private void call() {
        Worker w = dice.pick(workers);
        if (dice.percent(illegalPercent)) {
            call(w, branches.isEmpty() || dice.percent(10) ? newBranch() : dice.pick(branches), dice.pick(CALLS));
            return;
        }
        Branch b = dice.pick(branches.stream().filter(x -> !legal(x, w).isEmpty()).toList());
        if (w.branch == null && (b == null || dice.percent(15))) {
            b = newBranch();
        }
        if (b != null) {
            call(w, b, dice.pick(legal(b, w)));
        }
    }

    private void call(Worker w, Branch b, String call) {
        if (call.equals("start") && b.phase.matches(UNDECIDED) && run.vendor() instanceof OpenMq) {
            return; // Open MQ answers "in use", and its client then repeats the request for ever
        }
        if (call.matches("start|join|resume|suspend") && isTied(w)) {
            return;
        }
        String circumstances = "xa " + call + " state=" + state(b, w) + (b.worked ? " worked" : " empty")
            + (b.joined ? " joined" : "") + (w.branch == null ? " free" : w.branch == b ? " own" : " busy")
            + (legal(b, w).contains(call) ? " legal " : " illegal ") + w.name + " " + b.name
            + (b.members.stream().anyMatch(x -> x.connection == w.connection) ? "" : " foreign")
            + (crossed ? " crossed" : "") + (b.commitTried ? " after-commit" : "");
        b.commitTried |= call.startsWith("commit");
        Branch displaced = w.branch != b && call.matches("start|join|resume|rollback") ? w.branch : null;
        boolean illegal = !legal(b, w).contains(call);
        crossed |= call.matches("commit.*|rollback")
            && b.members.stream().anyMatch(x -> x.lastBranch != b && isTied(x));
        boolean[] accepted = {false};
        log.query(circumstances, () -> {
            int vote = invoke(w.resource, b, call);
            accepted[0] = true;
            apply(w, b, vote == XAResource.XA_RDONLY ? "commit" : call);
            return Map.of("result", vote == XAResource.XA_RDONLY ? "read-only" : "ok");
        });
        if (displaced != null) {
            // A broker may have dropped the session's own branch without a word. Only its end can show that.
            displaced.phase = "displaced";
            w.branch = null;
            call(w, displaced, "end");
            call(w, displaced, "prepare");
        }
        // XA does not say what holds after these. Open MQ's client also loses track of its branches at any error.
        boolean confused = run.vendor() instanceof OpenMq && (illegal || !accepted[0] && call.equals("join"));
        if (displaced != null || confused || illegal && (accepted[0] || call.equals("start"))) {
            log.giveUp();
        }
    }

    /**
     * Reports whether a session of ActiveMQ's client has received in a branch that is not decided. That client forgets
     * those messages at the next start, and puts a close off until the decision.
     */
    private boolean isTied(Worker w) {
        return run.vendor() instanceof Classic
            && branches.stream().anyMatch(b -> b.receivers.contains(w) && b.phase.matches(UNDECIDED));
    }

    private static int invoke(XAResource resource, Xid xid, String call) throws XAException {
        switch (call) {
            case "start" -> resource.start(xid, XAResource.TMNOFLAGS);
            case "join" -> resource.start(xid, XAResource.TMJOIN);
            case "resume" -> resource.start(xid, XAResource.TMRESUME);
            case "end" -> resource.end(xid, XAResource.TMSUCCESS);
            case "fail" -> resource.end(xid, XAResource.TMFAIL);
            case "suspend" -> resource.end(xid, XAResource.TMSUSPEND);
            case "commit" -> resource.commit(xid, false);
            case "commit-one-phase" -> resource.commit(xid, true);
            case "rollback" -> resource.rollback(xid);
            case "forget" -> resource.forget(xid);
            default -> {
                return resource.prepare(xid);
            }
        }
        return XAResource.XA_OK;
    }

    private void apply(Worker w, Branch b, String call) {
        switch (call) {
            case "start", "join", "resume" -> {
                b.phase = call.equals("start") ? "ended" : b.phase;
                b.joined |= call.equals("join");
                b.suspended.remove(w);
                w.branch = b;
                w.lastBranch = b;
                b.members.add(w);
            }
            case "end", "fail" -> {
                b.phase = call.equals("fail") && b.phase.equals("ended") ? "failed" : b.phase;
                b.suspended.remove(w);
                w.branch = w.branch == b ? null : w.branch;
            }
            case "suspend" -> {
                if (w.branch != null) {
                    w.branch.suspended.add(w);
                }
                w.branch = null;
            }
            case "prepare" -> b.phase = "prepared";
            case "commit", "commit-one-phase" -> b.phase = "committed";
            case "rollback" -> {
                b.phase = b.phase.matches("new|committed") ? b.phase : "rolled-back";
                w.branch = w.branch == b ? null : w.branch;
                history.add("rollback");
                if (b.receivers.stream().anyMatch(other -> other != w)) {
                    history.add("rollback-elsewhere");
                }
                if (branches.stream().anyMatch(x -> !x.receivers.isEmpty() && x.phase.matches(UNDECIDED))) {
                    history.add("rollback-beside");
                }
            }
            default -> history.add(call);
        }
    }

    /** Returns a session for a send or a receive, which mostly has a branch. */
    private Worker working() {
        Worker w = dice.pick(workers);
        if (w.branch == null && !dice.percent(illegalPercent)) {
            call(w, newBranch(), "start");
        }
        if (w.branch != null) {
            w.branch.worked = true;
        } else if (run.vendor() instanceof OpenMq) {
            log.giveUp(); // its client would put the work into the session's last branch
        }
        return w;
    }

    private String describe(Worker w) {
        String outside = w.lastBranch == null ? "outside" : "outside last=" + w.lastBranch.phase;
        return w.name + " mode=xa state=" + (w.branch == null ? outside : state(w.branch, w));
    }

    private void send() throws Exception {
        Worker w = working();
        Queue to = dice.pick(workers).queue;
        messages.send("send " + describe(w) + " to " + to.getQueueName(), w.session, w.producer, to,
            messages.basePriority, null);
        w.resource.getTransactionTimeout(); // a round trip, because Artemis's XA sessions never wait for a send
    }

    private void receive() throws JMSException {
        Worker w = working();
        if (w.branch == null && run.vendor() instanceof Classic) {
            return; // its client throws after it has taken the message
        }
        if (w.consumer == null) {
            w.consumer = log.open("consume " + describe(w), () -> w.session.createConsumer(w.queue));
        }
        if (w.branch != null) {
            w.branch.receivers.add(w);
        }
        if (w.consumer != null) {
            // A rollback on another session returns messages while some are prefetched.
            messages.receive(describe(w) + " after=" + history, w.consumer, w.queue, dice.of(1, 2, 9),
                history.isEmpty());
            if (dice.percent(30) && !isTied(w)) {
                log.attempt("close consumer " + describe(w), w.consumer::close);
                w.consumer = null;
            }
        }
    }

    private void recover() {
        Worker w = dice.pick(workers);
        log.query("xa recover", () -> {
            List<Xid> listed = Arrays.asList(w.resource.recover(XAResource.TMSTARTRSCAN));
            w.resource.recover(XAResource.TMENDRSCAN);
            return Map.of("result", branches.stream().filter(b -> listed.stream().anyMatch(xid ->
                xid.getFormatId() == b.format && Arrays.equals(xid.getGlobalTransactionId(), b.global)
                    && Arrays.equals(xid.getBranchQualifier(), b.qualifier))).map(b -> b.name).toList());
        });
    }

    private void setTimeout() {
        Worker w = dice.pick(workers);
        int seconds = dice.of(600, 601);
        log.query("xa timeout " + seconds, () -> Map.of("result", w.resource.setTransactionTimeout(seconds),
            "seconds", w.resource.getTransactionTimeout(),
            "same", workers.get(0).resource.isSameRM(workers.get(1).resource)));
    }

    private void reopen() throws JMSException {
        Worker w = dice.pick(workers);
        boolean suspends = branches.stream().anyMatch(b -> b.suspended.contains(w));
        if ((w.branch != null || suspends) && !dice.percent(illegalPercent)) {
            return;
        }
        if (run.vendor() instanceof Classic && branches.stream().anyMatch(b -> b.phase.matches(UNDECIDED))) {
            return; // its client would keep the session's consumer until the decision
        }
        log.attempt("close " + describe(w), w.session::close);
        history.add("close");
        if (w.branch != null) {
            w.branch.phase = "abandoned";
            call(w, w.branch, "prepare");
            log.giveUp();
        } else if (suspends) {
            log.giveUp();
        }
        open(w);
    }

    @Override
    void finish() throws JMSException {
        for (Worker w : workers) {
            if (w.branch != null) {
                call(w, w.branch, "end");
            }
        }
        for (Branch b : branches) {
            for (Worker w : List.copyOf(b.suspended)) {
                call(w, b, "resume");
                call(w, b, "end");
            }
        }
        recover();
        for (Branch b : branches) {
            if (b.phase.matches(UNDECIDED)) {
                call(workers.get(0), b, b.phase.equals("prepared") ? dice.of("commit", "rollback") : "rollback");
            }
        }
        for (Worker w : workers) {
            log.attempt("close " + describe(w), w.session::close);
            try (MessageConsumer consumer = plain.createConsumer(w.queue)) {
                messages.receive("at the end mode=auto after=" + history, consumer, w.queue, Integer.MAX_VALUE,
                    history.isEmpty());
            }
        }
    }
}
