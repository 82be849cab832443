package io.github.oncemq.spring;

import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Session;
import org.springframework.jms.support.converter.MessageConverter;
import org.springframework.jms.support.converter.SmartMessageConverter;

/** Passes everything to the application's converter, except the results of {@link JsonMessages#of}. */
class JsonSending implements SmartMessageConverter {
    final MessageConverter converter;

    JsonSending(MessageConverter converter) {
        this.converter = converter;
    }

    @Override
    public Message toMessage(Object payload, Session session) throws JMSException {
        return payload instanceof JsonMessages.Text json
                ? json.createMessage(session) : converter.toMessage(payload, session);
    }

    @Override
    public Message toMessage(Object payload, Session session, Object hint) throws JMSException {
        return converter instanceof SmartMessageConverter smart && !(payload instanceof JsonMessages.Text)
                ? smart.toMessage(payload, session, hint) : toMessage(payload, session);
    }

    @Override
    public Object fromMessage(Message message) throws JMSException {
        return converter.fromMessage(message);
    }
}
