import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.QueueBrowser;
import jakarta.jms.Session;
import java.nio.charset.StandardCharsets;
import java.util.TreeSet;
import java.util.concurrent.Callable;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQSession;
import org.apache.activemq.command.XATransactionId;

/** A session that does numbered jobs. It believes what the client says, and repeats a job until that is committed. */
final class JobSession implements Callable<Void> {
    /**
     * A job sends messages. The last three kinds also consume one, in the same transaction. XA_RESUMED has two phases,
     * and suspends and resumes its branch before each send.
     */
    enum Kind { PLAIN_SEND, SEND, XA_RESUMED, TRANSFER, XA_ONE_PHASE, XA_TWO_PHASE }

    /** After this time without input, in ms, the session looks whether any is left. */
    private static final long QUIET = 100;

    final Ledger ledger;
    private final Kind kind;
    private final Session session;
    private final Session plain;
    private final MessageProducer output;
    /** It is null if the jobs have no input. */
    private final MessageConsumer input;
    private final TreeSet<Integer> open = new TreeSet<>();
    private int branches;

    JobSession(ActiveMQConnection connection, Kind kind, String prefix) throws JMSException {
        this.kind = kind;
        ledger = new Ledger(prefix, kind == Kind.PLAIN_SEND ? 1 : 2);
        plain = FeatureCase.auto(connection);
        session = connection.createSession(kind != Kind.PLAIN_SEND, Session.AUTO_ACKNOWLEDGE);
        output = session.createProducer(session.createQueue(ledger.out));
        boolean onlySends = kind == Kind.PLAIN_SEND || kind == Kind.SEND || kind == Kind.XA_RESUMED;
        input = onlySends ? null : session.createConsumer(session.createQueue(ledger.in));
    }

    void order(int count, String label) throws JMSException {
        MessageProducer producer = plain.createProducer(plain.createQueue(ledger.in));
        for (int i = 0; i < count; i++) {
            int job = ledger.newJob(label);
            open.add(job);
            if (input != null) {
                producer.send(Attempts.numbered(plain, job));
            }
        }
        producer.close();
    }

    /** Does all jobs that have been ordered. */
    @Override
    public Void call() throws JMSException, XAException {
        long deadline = System.currentTimeMillis() + FeatureCase.PATIENCE;
        while (!open.isEmpty()) {
            if (System.currentTimeMillis() > deadline) {
                throw new IllegalStateException(kind + " is stuck at " + ledger.describe(open.first()));
            }
            attempt();
        }
        return null;
    }

    private void attempt() throws JMSException, XAException {
        Xid branch = kind.name().startsWith("XA") ? startBranch() : null;
        Integer job = input == null ? open.first() : receive();
        if (job == null) {
            if (branch != null) {
                resource().end(branch, XAResource.TMSUCCESS);
                rollBack(branch);
            }
            return;
        }
        sendOutput(branch);
        Attempts.Outcome told = switch (kind) {
            case PLAIN_SEND -> Attempts.Outcome.COMMITTED;
            case SEND, TRANSFER -> Attempts.commit(session);
            case XA_RESUMED, XA_ONE_PHASE, XA_TWO_PHASE -> commit(branch);
        };
        ledger.record(job, told);
        if (told == Attempts.Outcome.COMMITTED) {
            open.remove(job);
        }
    }

    private void sendOutput(Xid branch) throws JMSException, XAException {
        try {
            for (int number : ledger.nextOutput()) {
                if (kind == Kind.XA_RESUMED) {
                    resource().end(branch, XAResource.TMSUSPEND);
                    resource().start(branch, XAResource.TMRESUME);
                }
                output.send(Attempts.numbered(session, number));
            }
        } catch (jakarta.jms.IllegalStateException e) {
            if (!e.getMessage().contains("rollback only")) { // the commit reports that too
                throw e;
            }
        }
    }

    /** Returns the next job, or null. After a false rollback, a job's input never comes again. */
    private Integer receive() throws JMSException {
        Message message = input.receive(QUIET);
        if (message != null) {
            return message.getIntProperty(Attempts.NUMBER);
        }
        QueueBrowser browser = plain.createBrowser(plain.createQueue(ledger.in));
        if (!browser.getEnumeration().hasMoreElements()) {
            open.clear();
        }
        browser.close();
        return null;
    }

    /** Returns what an XASession would. This way, one connection can have local transactions and branches. */
    private XAResource resource() {
        return ((ActiveMQSession) session).getTransactionContext();
    }

    private Xid startBranch() throws XAException {
        branches++;
        XATransactionId branch = new XATransactionId();
        branch.setGlobalTransactionId((ledger.in + branches).getBytes(StandardCharsets.UTF_8));
        branch.setBranchQualifier(new byte[] {1});
        resource().start(branch, XAResource.TMNOFLAGS);
        return branch;
    }

    /** Does what a transaction manager would. */
    private Attempts.Outcome commit(Xid branch) {
        try {
            resource().end(branch, XAResource.TMSUCCESS);
            if (kind != Kind.XA_ONE_PHASE && resource().prepare(branch) == XAResource.XA_RDONLY) {
                return Attempts.Outcome.COMMITTED;
            }
        } catch (XAException e) {
            return rollBack(branch);
        }
        try {
            resource().commit(branch, kind == Kind.XA_ONE_PHASE);
            return Attempts.Outcome.COMMITTED;
        } catch (XAException e) {
            // The client refuses some commits by itself, and gives their input up only at a rollback.
            return kind == Kind.XA_ONE_PHASE && isRollback(e) ? rollBack(branch) : Attempts.Outcome.UNKNOWN;
        }
    }

    private Attempts.Outcome rollBack(Xid branch) {
        try {
            resource().rollback(branch);
            return Attempts.Outcome.ROLLED_BACK;
        } catch (XAException e) {
            boolean gone = isRollback(e) || e.errorCode == XAException.XAER_NOTA;
            return gone ? Attempts.Outcome.ROLLED_BACK : Attempts.Outcome.UNKNOWN;
        }
    }

    private static boolean isRollback(XAException e) {
        return e.errorCode >= XAException.XA_RBBASE && e.errorCode <= XAException.XA_RBEND;
    }
}
