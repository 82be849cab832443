import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.Locale;
import java.util.Random;
import java.util.concurrent.atomic.AtomicLong;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.activemq.autoconfigure.ActiveMQAutoConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;

/**
 * A Spring Boot application with Artemis's client and the default settings, for test/bench/compare. Its listener sends
 * each message back to its queue, so the work never runs out. It reads and prints the lines of Compare.java, and starts
 * the application again for each run.
 */
@EnableAutoConfiguration(exclude = ActiveMQAutoConfiguration.class)
public class Forwarder {
    private static final int MESSAGES = 20;
    private static final int BODY_BYTES = 1024;
    private static final long WARM_UP_MILLIS = 500;

    private final JmsTemplate template;
    private final String queue;
    private final AtomicLong forwarded = new AtomicLong();

    Forwarder(JmsTemplate template, @Value("${queue}") String queue) {
        this.template = template;
        this.queue = queue;
    }

    /** Does a run for each line of the standard input. */
    public static void main(String[] args) throws IOException, InterruptedException {
        PrintStream answers = System.out;
        System.setOut(System.err); // Spring logs to the standard output
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] words = line.split(" ");
            String url = words[1].split("\\|")[0];
            double perSecond;
            try (ConfigurableApplicationContext context = SpringApplication.run(Forwarder.class,
                    "--spring.artemis.broker-url=" + url, "--queue=" + words[2])) {
                perSecond = context.getBean(Forwarder.class).measure(Long.parseLong(words[4]), answers);
            }
            answers.printf(Locale.ROOT, "{\"per_s\":%.1f}%n", perSecond);
        }
    }

    @JmsListener(destination = "${queue}")
    void forward(byte[] body) {
        template.convertAndSend(queue, body);
        forwarded.incrementAndGet();
    }

    private double measure(long millis, PrintStream answers) throws InterruptedException {
        byte[] body = new byte[BODY_BYTES];
        new Random().nextBytes(body);
        for (int i = 0; i < MESSAGES; i++) {
            template.convertAndSend(queue, body);
        }
        Thread.sleep(WARM_UP_MILLIS);
        answers.println("{\"at\":\"begin\"}");
        long begin = System.nanoTime();
        long before = forwarded.get();
        Thread.sleep(millis);
        double perSecond = (forwarded.get() - before) * 1e9 / (System.nanoTime() - begin);
        answers.println("{\"at\":\"end\"}");
        return perSecond;
    }
}
