package io.github.oncemq.spring;

import jakarta.jms.Message;
import java.util.HashMap;
import java.util.Map;
import org.springframework.jms.support.SimpleJmsHeaderMapper;
import org.springframework.messaging.MessageHeaders;

/**
 * Keeps a message's duplicate ID out of the headers that a listener gets. Listeners often copy all headers to the
 * messages that they send. The broker would then skip all but the first for each destination.
 */
final class HeadersWithoutDuplicateId extends SimpleJmsHeaderMapper {
    @Override
    public MessageHeaders toHeaders(Message message) {
        Map<String, Object> headers = new HashMap<>(super.toHeaders(message));
        headers.remove(OutboxMessages.DUPLICATE_ID);
        return new MessageHeaders(headers);
    }
}
