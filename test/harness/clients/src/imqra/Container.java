import com.sun.messaging.jms.ra.ActivationSpec;
import com.sun.messaging.jms.ra.ManagedConnectionFactory;
import com.sun.messaging.jms.ra.ResourceAdapter;
import jakarta.jms.Message;
import jakarta.jms.MessageListener;
import jakarta.resource.ResourceException;
import jakarta.resource.spi.BootstrapContext;
import jakarta.resource.spi.ManagedConnection;
import jakarta.resource.spi.endpoint.MessageEndpoint;
import jakarta.resource.spi.endpoint.MessageEndpointFactory;
import jakarta.resource.spi.work.WorkManager;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.util.UUID;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;

/** As much of an application server as Open MQ's resource adapter needs in REMOTE mode. */
final class Container {
    private final ResourceAdapter adapter = new ResourceAdapter();

    /** A message-driven bean. It returns the branch of its own work, or null to roll back. */
    interface Bean {
        Branch onMessage(Message message, String transaction) throws Exception;
    }

    /** One resource's part of a transaction. */
    record Branch(XAResource resource, String transaction, String name) implements Xid {
        @Override
        public int getFormatId() {
            return 1;
        }

        @Override
        public byte[] getGlobalTransactionId() {
            return transaction.getBytes(StandardCharsets.UTF_8);
        }

        @Override
        public byte[] getBranchQualifier() {
            return name.getBytes(StandardCharsets.UTF_8);
        }
    }

    Container(String address, boolean clustered) throws ResourceException {
        WorkManager work = proxy(WorkManager.class, (self, method, args) -> {
            new Thread((Runnable) args[0]).start();
            return method.getReturnType() == long.class ? (Object) 0L : null;
        });
        adapter.setBrokerType("REMOTE");
        adapter.setConnectionURL(address);
        adapter.setInClusteredContainer(clustered);
        adapter.setGroupName("group");
        adapter.start(proxy(BootstrapContext.class,
            (self, method, args) -> method.getName().equals("getWorkManager") ? work : null));
    }

    private static <T> T proxy(Class<T> type, InvocationHandler handler) {
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, handler));
    }

    /** Returns a connection of the pool. It claims its client ID at each use. */
    ManagedConnection pooled(String clientId) throws ResourceException {
        ManagedConnectionFactory factory = new ManagedConnectionFactory();
        factory.setResourceAdapter(adapter);
        factory.setClientId(clientId);
        return factory.createManagedConnection(null, null);
    }

    /** Starts a bean, and returns what stops it. */
    Runnable deploy(String type, String destination, boolean transacted, Bean bean) throws ResourceException {
        ActivationSpec spec = new ActivationSpec();
        spec.setResourceAdapter(adapter);
        spec.setDestinationType("jakarta.jms." + type);
        spec.setDestination(destination);
        spec.setMdbName(destination + "Bean");
        spec.setEndpointExceptionRedeliveryInterval(1);
        MessageEndpointFactory factory = proxy(MessageEndpointFactory.class, (self, method, args) ->
            switch (method.getName()) {
                case "createEndpoint" -> new Endpoint(transacted ? (XAResource) args[0] : null, bean);
                case "isDeliveryTransacted" -> transacted;
                case "hashCode" -> System.identityHashCode(self);
                case "equals" -> self == args[0];
                case "getEndpointClass" -> Endpoint.class;
                default -> destination;
            });
        adapter.endpointActivation(factory, spec);
        return () -> adapter.endpointDeactivation(factory, spec);
    }

    /** Runs one bean instance, in a transaction of two branches if it has a resource. */
    private static final class Endpoint implements MessageEndpoint, MessageListener {
        private final XAResource resource;
        private final Bean bean;
        private Branch receiving;
        private Branch sending;

        Endpoint(XAResource resource, Bean bean) {
            this.resource = resource;
            this.bean = bean;
        }

        @Override
        public void beforeDelivery(Method method) throws ResourceException {
            receiving = new Branch(resource, UUID.randomUUID().toString(), "receiving");
            sending = null;
            try {
                if (resource != null) {
                    resource.start(receiving, XAResource.TMNOFLAGS);
                }
            } catch (XAException e) {
                throw new ResourceException(e);
            }
        }

        @Override
        public void onMessage(Message message) {
            try {
                sending = bean.onMessage(message, receiving == null ? null : receiving.transaction());
            } catch (Exception e) {
                throw new IllegalStateException(e);
            }
        }

        @Override
        public void afterDelivery() throws ResourceException {
            if (resource == null) {
                return;
            }
            try {
                resource.end(receiving, XAResource.TMSUCCESS);
                if (sending == null) {
                    resource.rollback(receiving);
                    return;
                }
                resource.prepare(receiving);
                sending.resource().prepare(sending);
                resource.commit(receiving, false);
                sending.resource().commit(sending, false);
            } catch (XAException e) {
                throw new ResourceException(e);
            }
        }

        @Override
        public void release() {
            sending = null;
        }
    }
}
