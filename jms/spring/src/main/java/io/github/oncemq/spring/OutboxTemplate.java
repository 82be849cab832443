package io.github.oncemq.spring;

import io.github.oncemq.jms.OutboxMessage;
import io.micrometer.observation.Observation;
import io.micrometer.observation.ObservationRegistry;
import io.micrometer.observation.transport.Kind;
import io.micrometer.observation.transport.SenderContext;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Session;
import java.util.function.Consumer;
import org.springframework.jms.support.JmsUtils;
import org.springframework.jms.support.converter.MessageConverter;
import org.springframework.jms.support.converter.MessagingMessageConverter;
import org.springframework.jms.support.destination.DestinationResolver;

/**
 * Sends messages if the current database transaction commits. It needs no broker: the messages are stored in that
 * transaction, and a relay passes them on. Safe for use by several threads.
 */
public class OutboxTemplate {
    /** Its producers send through this outbox. */
    final Session session = OutboxSession.create(this::add);
    final OutboxTransactions transactions;

    private final MessageConverter converter;
    private final DestinationResolver resolver;
    private final boolean toTopics;
    private final ObservationRegistry observations;

    OutboxTemplate(OutboxTransactions transactions, MessageConverter converter, DestinationResolver resolver,
            boolean toTopics, ObservationRegistry observations) {
        this.transactions = transactions;
        this.converter = new JsonSending(converter);
        this.resolver = resolver;
        this.toTopics = toTopics;
        this.observations = observations;
    }

    /**
     * Converts a payload with the application's MessageConverter, and sends it if the transaction commits.
     *
     * @param destination a name as for JmsTemplate, or "topic://" and a topic's name
     * @param payload an object for the converter, the result of {@link JsonMessages#of}, or a message of
     *     spring-messaging with one of these and its headers
     * @throws org.springframework.transaction.IllegalTransactionStateException if there is no transaction on the
     *     primary DataSource, or it is read-only or has ended
     */
    public void send(String destination, Object payload) {
        send(destination, payload, message -> { });
    }

    /**
     * Like {@link #send(String, Object)}, with options such as {@code message -> message.group(customer)}. Messages
     * with the same destination and group arrive in commit order.
     */
    public void send(String destination, Object payload, Consumer<OutboxMessage> options) {
        try {
            Message message = payload instanceof org.springframework.messaging.Message
                    ? new MessagingMessageConverter(converter).toMessage(payload, session)
                    : converter.toMessage(payload, session);
            add(resolver.resolveDestinationName(session, destination, toTopics), message, options);
        } catch (JMSException e) {
            throw JmsUtils.convertJmsAccessException(e);
        }
    }

    void add(Destination destination, Message original, Consumer<OutboxMessage> options) throws JMSException {
        OutboxTransactions.Pending pending = transactions.current();
        String address = OutboxMessages.addressOf(destination);
        OutboxMessage message = OutboxMessages.copy(original, address);
        options.accept(message);
        transactions.relay.prepare(destination);
        pending.ids.accept(message); // before a tracer adds properties that differ in each attempt
        // A tracer writes its context into the properties, where a listener's observation finds it.
        SenderContext<OutboxMessage> context = new SenderContext<>(OutboxMessage::property, Kind.PRODUCER);
        context.setCarrier(message);
        Observation.createNotStarted("oncemq.outbox.send", () -> context, observations)
                .contextualName("outbox send")
                .highCardinalityKeyValue("messaging.destination.name", address)
                .observe(() -> pending.add(message));
    }
}
