package oncemq;

import io.github.oncemq.jms.OncemqConnectionFactory;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageListener;
import jakarta.jms.Session;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.function.Consumer;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;

/** The calls of {@link Remote} that go through Spring. */
final class Spring {
    private Spring() {}

    /** Sends one message with a JmsTemplate, which opens a connection for it. */
    static void send(String uri, String queue) {
        new JmsTemplate(new OncemqConnectionFactory(uri)).convertAndSend(queue, "sent");
    }

    /**
     * Runs a transacted listener, as Spring Boot sets it up, until its first commit. It throws if that fails. The
     * listener works for that many seconds, and reports each of them.
     */
    static void listen(ConnectionFactory factory, String queue, long seconds, Consumer<Long> progress)
            throws ExecutionException, InterruptedException {
        CompletableFuture<Void> commit = new CompletableFuture<>();
        DefaultMessageListenerContainer container = new DefaultMessageListenerContainer() {
            @Override
            protected void commitIfNecessary(Session session, Message message) throws JMSException {
                super.commitIfNecessary(session, message);
                if (message != null) {
                    commit.complete(null);
                }
            }
        };
        container.setConnectionFactory(factory);
        container.setDestinationName(queue);
        container.setSessionTransacted(true);
        container.setExceptionListener(commit::completeExceptionally);
        container.setMessageListener((MessageListener) message -> work(seconds, progress));
        container.afterPropertiesSet();
        container.start();
        try {
            commit.get();
        } finally {
            container.shutdown();
        }
    }

    private static void work(long seconds, Consumer<Long> progress) {
        try {
            for (long second = 1; second <= seconds; second++) {
                Thread.sleep(1000);
                progress.accept(second);
            }
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        }
    }
}
