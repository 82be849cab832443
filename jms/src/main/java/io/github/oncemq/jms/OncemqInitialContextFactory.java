package io.github.oncemq.jms;

import java.util.Map;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.jndi.JmsInitialContextFactory;

/** For {@code java.naming.factory.initial}, in the place of Qpid JMS's and with its properties: connection factories are {@link OncemqConnectionFactory}s. */
public class OncemqInitialContextFactory extends JmsInitialContextFactory {
    @Override
    protected JmsConnectionFactory createConnectionFactory(Map<String, String> properties) {
        JmsConnectionFactory factory = new OncemqConnectionFactory();
        Map<String, String> unknown = factory.setProperties(properties);
        if (!unknown.isEmpty()) {
            throw new IllegalArgumentException("a connection factory has no properties " + unknown.keySet() + ": see to their spelling");
        }
        return factory;
    }
}
