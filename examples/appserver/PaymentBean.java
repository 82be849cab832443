package example.bank;

import jakarta.ejb.ActivationConfigProperty;
import jakarta.ejb.EJBException;
import jakarta.ejb.MessageDriven;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageListener;
import jakarta.jms.Queue;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import javax.naming.InitialContext;
import javax.naming.NamingException;
import javax.sql.DataSource;

/**
 * Books a payment and sends its receipt. The container makes both part of the XA transaction that receives the payment,
 * so the bean needs no check for repeats.
 */
@MessageDriven(activationConfig = {
    @ActivationConfigProperty(propertyName = "destinationLookup", propertyValue = "jms/payments"),
    @ActivationConfigProperty(propertyName = "destinationType", propertyValue = "jakarta.jms.Queue"),
})
public class PaymentBean implements MessageListener {
    private static final String BOOK = "WITH p AS (INSERT INTO payments VALUES (?, ?, ?, true) RETURNING *) "
        + "UPDATE accounts SET balance = balance + amount FROM p WHERE name = account";

    @Override
    public void onMessage(Message payment) {
        try {
            book(payment);
            ConnectionFactory broker = InitialContext.doLookup("jms/oncemq");
            Queue receipts = InitialContext.doLookup("jms/receipts");
            try (JMSContext context = broker.createContext()) {
                context.createProducer().send(receipts, payment.getStringProperty("id"));
            }
        } catch (JMSException | NamingException | SQLException e) {
            throw new EJBException(e); // rolls back, and the payment is delivered again
        }
    }

    private static void book(Message payment) throws JMSException, NamingException, SQLException {
        DataSource bank = InitialContext.doLookup("jdbc/bank");
        try (Connection sql = bank.getConnection(); PreparedStatement book = sql.prepareStatement(BOOK)) {
            book.setString(1, payment.getStringProperty("id"));
            book.setString(2, payment.getStringProperty("account"));
            book.setLong(3, payment.getLongProperty("amount"));
            book.executeUpdate();
        }
    }
}
