package shop;

import io.github.oncemq.spring.Inbox;
import io.github.oncemq.spring.OutboxTemplate;
import io.micrometer.tracing.Tracer;
import jakarta.jms.TextMessage;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Isolation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** A service whose listeners do what a test has prepared for each message. */
@SpringBootApplication
class Shop {
    /** What a listener does with a message. The first attempt has the number 1. */
    interface Script {
        Object run(TextMessage message, int attempt) throws Exception;
    }

    /** An event whose listener runs before the commit. */
    record Early(Runnable action) {}

    /** An event whose listener has Spring's default phase. */
    record Late(Runnable action) {}

    /** The listeners. A message's text names its script. */
    @Component
    static class Listeners {
        private final Map<String, Script> scripts = new ConcurrentHashMap<>();
        private final Map<String, AtomicInteger> attempts = new ConcurrentHashMap<>();

        void prepare(String name, Script script) {
            scripts.put(name, script);
            attempts.put(name, new AtomicInteger());
        }

        int attempts(String name) {
            return attempts.get(name).get();
        }

        @JmsListener(destination = "plain", concurrency = "4-4")
        @SendTo("plain.replies")
        Object onPlain(String name, TextMessage message) throws Exception {
            return scripts.get(name).run(message, attempts.get(name).incrementAndGet());
        }

        @JmsListener(destination = "inbox")
        @Inbox("shop")
        @SendTo("inbox.replies")
        Object onInbox(String name, TextMessage message) throws Exception {
            return onPlain(name, message);
        }

        @JmsListener(destination = "strict")
        @Inbox("shop")
        @Transactional(isolation = Isolation.SERIALIZABLE)
        @SendTo("inbox.replies")
        Object onStrict(String name, TextMessage message) throws Exception {
            return onPlain(name, message);
        }

        @TransactionalEventListener(phase = TransactionPhase.BEFORE_COMMIT)
        void on(Early event) {
            event.action.run();
        }

        @TransactionalEventListener
        void on(Late event) {
            event.action.run();
        }
    }

    /** Sends a message through the outbox, and answers with the request's trace ID. */
    @RestController
    static class Web {
        @Autowired
        private OutboxTemplate outbox;
        @Autowired
        private Tracer tracer;

        @GetMapping("/traced")
        @Transactional
        String traced() {
            outbox.send("inbox", "traced");
            return tracer.currentSpan().context().traceId();
        }
    }
}
