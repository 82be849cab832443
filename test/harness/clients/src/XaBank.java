import com.arjuna.ats.arjuna.common.arjPropertyManager;
import com.arjuna.ats.arjuna.common.recoveryPropertyManager;
import com.arjuna.ats.arjuna.recovery.RecoveryManager;
import com.arjuna.ats.internal.jta.recovery.arjunacore.XARecoveryModule;
import com.arjuna.ats.jta.common.jtaPropertyManager;
import com.arjuna.ats.jta.recovery.XAResourceRecoveryHelper;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.XAConnection;
import jakarta.jms.XASession;
import jakarta.transaction.Status;
import jakarta.transaction.TransactionManager;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.locks.LockSupport;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.postgresql.xa.PGXADataSource;

/**
 * Books payments in JTA transactions of Narayana: XaBank ADDRESSES JDBC-URL LOG-DIRECTORY. One transaction receives a
 * payment, updates PostgreSQL and sends a receipt. Nothing detects a repeat, so only XA keeps the books right.
 *
 * <p>A payment with the property "stop" halts its first transaction so that a test can kill the program: 2 means after
 * both prepares and before the decision is logged, 3 before the first commit, and 4 between the two commits.
 */
public final class XaBank {
    private final TransactionManager manager = com.arjuna.ats.jta.TransactionManager.transactionManager();
    private final XASession session;
    private MessageConsumer payments;
    private final MessageProducer receipts;
    private final XAResource broker;
    private final XAResource database;
    private final Connection sql;
    private int stop;
    private int steps;

    private XaBank(XAConnection connection, javax.sql.XAConnection postgres) throws JMSException, SQLException {
        session = connection.createXASession();
        payments = session.createConsumer(Clients.queue("payments"));
        receipts = session.createProducer(Clients.queue("receipts"));
        broker = new Stoppable(session.getXAResource());
        database = new Stoppable(postgres.getXAResource());
        sql = postgres.getConnection();
        connection.start();
    }

    /** Runs until it is killed. */
    public static void main(String[] args) throws Exception {
        System.setProperty("ObjectStoreEnvironmentBean.objectStoreDir", args[2]);
        arjPropertyManager.getCoreEnvironmentBean().setNodeIdentifier("bank");
        arjPropertyManager.getCoordinatorEnvironmentBean().setTransactionStatusManagerEnable(false);
        PGXADataSource postgres = new PGXADataSource();
        postgres.setUrl(args[1]);
        XAConnection connection = Clients.xaFactory(args[0], Clients.failover()).createXAConnection();
        startRecovery(connection.createXASession().getXAResource(), postgres.getXAConnection().getXAResource());
        XaBank bank = new XaBank(connection, postgres.getXAConnection());
        while (true) {
            bank.bookNext();
        }
    }

    private static void startRecovery(XAResource... resources) {
        String jta = "com.arjuna.ats.internal.jta.recovery.arjunacore.";
        jtaPropertyManager.getJTAEnvironmentBean().setXaRecoveryNodes(List.of("bank"));
        jtaPropertyManager.getJTAEnvironmentBean().setOrphanSafetyInterval(1000);
        jtaPropertyManager.getJTAEnvironmentBean().setXaResourceOrphanFilterClassNames(List.of(
            jta + "JTATransactionLogXAResourceOrphanFilter", jta + "JTANodeNameXAResourceOrphanFilter",
            jta + "JTAActionStatusServiceXAResourceOrphanFilter"));
        recoveryPropertyManager.getRecoveryEnvironmentBean().setRecoveryModuleClassNames(List.of(
            "com.arjuna.ats.internal.arjuna.recovery.AtomicActionRecoveryModule", jta + "XARecoveryModule"));
        recoveryPropertyManager.getRecoveryEnvironmentBean().setRecoveryListener(false);
        recoveryPropertyManager.getRecoveryEnvironmentBean().setRecoveryBackoffPeriod(1);
        recoveryPropertyManager.getRecoveryEnvironmentBean().setPeriodicRecoveryPeriod(1);
        RecoveryManager.manager();
        XARecoveryModule.getRegisteredXARecoveryModule().addXAResourceRecoveryHelper(new XAResourceRecoveryHelper() {
            @Override
            public boolean initialise(String parameter) {
                return true;
            }

            @Override
            public XAResource[] getXAResources() {
                return resources;
            }
        });
    }

    private void bookNext() throws Exception {
        manager.begin();
        try {
            stop = 0;
            steps = 0;
            if (!manager.getTransaction().enlistResource(broker)) {
                throw new IllegalStateException("the broker did not start its branch");
            }
            Message payment = payments.receive(1000);
            if (payment != null) {
                manager.getTransaction().enlistResource(database);
                book(payment);
            }
            manager.commit();
        } catch (Exception e) {
            System.out.println("failed: " + e);
            if (manager.getStatus() != Status.STATUS_NO_TRANSACTION) {
                manager.rollback();
            }
            if (Clients.family().equals("activemq")) { // its consumer may have stopped acknowledging
                payments.close();
                payments = session.createConsumer(Clients.queue("payments"));
            }
        }
    }

    private void book(Message payment) throws JMSException, SQLException {
        if (payment.propertyExists("stop") && !payment.getJMSRedelivered()) {
            stop = payment.getIntProperty("stop");
        }
        try (PreparedStatement book = sql.prepareStatement("WITH p AS (INSERT INTO payments VALUES (?, ?, ?, true) "
                + "RETURNING *) UPDATE accounts SET balance = balance + amount FROM p WHERE name = account")) {
            book.setString(1, payment.getStringProperty("id"));
            book.setString(2, payment.getStringProperty("account"));
            book.setLong(3, payment.getLongProperty("amount"));
            book.executeUpdate();
        }
        receipts.send(session.createTextMessage(payment.getStringProperty("id")));
    }

    private void step() {
        if (++steps == stop) {
            System.out.println("stopped at step " + stop);
            while (true) {
                LockSupport.park();
            }
        }
    }

    /** Counts a step after each prepare and before each commit. */
    private final class Stoppable implements XAResource {
        private final XAResource inner;

        Stoppable(XAResource inner) {
            this.inner = inner;
        }

        @Override
        public int prepare(Xid xid) throws XAException {
            int vote = inner.prepare(xid);
            step();
            return vote;
        }

        @Override
        public void commit(Xid xid, boolean onePhase) throws XAException {
            step();
            inner.commit(xid, onePhase);
        }

        @Override
        public boolean isSameRM(XAResource other) {
            return other == this;
        }

        @Override
        public void start(Xid xid, int flags) throws XAException {
            inner.start(xid, flags);
        }

        @Override
        public void end(Xid xid, int flags) throws XAException {
            inner.end(xid, flags);
        }

        @Override
        public void rollback(Xid xid) throws XAException {
            inner.rollback(xid);
        }

        @Override
        public void forget(Xid xid) throws XAException {
            inner.forget(xid);
        }

        @Override
        public Xid[] recover(int flags) throws XAException {
            return inner.recover(flags);
        }

        @Override
        public int getTransactionTimeout() throws XAException {
            return inner.getTransactionTimeout();
        }

        @Override
        public boolean setTransactionTimeout(int seconds) throws XAException {
            return inner.setTransactionTimeout(seconds);
        }
    }
}
